// Tells ui.js in the user's other windows that a form has changed something.

new BroadcastChannel("changes").postMessage("changed");

// Once an edit is saved, the Back button must show what is stored, rather than a copy from back.js.
for (const name of Object.keys(sessionStorage)) if (name.endsWith("-edit")) sessionStorage.removeItem(name);
