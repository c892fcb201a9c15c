// Tells ui.js in the user's other windows that a form has changed something.

new BroadcastChannel("changes").postMessage("changed");
