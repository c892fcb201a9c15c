// Ignores a second click while a form is being sent. The browser would show only the answer to that click, which
// fails because the first one has made the change. A disabled button wouldn't do, because its value isn't sent.

let isSending = false;

document.addEventListener("submit", (event) => {
  if (event.target.method !== "post") return;
  if (isSending) event.preventDefault();
  isSending = true;
});

// If the sections of a form have their own buttons, Enter presses the one beside the field, instead of the first.
document.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.isComposing || !event.target.matches("input, select")) return;
  const button = event.target.closest("form section")?.querySelector(".actions button");
  if (!button) return;
  event.preventDefault();
  button.click();
});

function allowSending() {
  isSending = false;
}

window.addEventListener("pageshow", allowSending); // The Back button can restore a page with its variables.
window.navigation?.addEventListener?.("navigateerror", allowSending); // The user has pressed Stop.
