// Applies live updates from the server; live.py describes the events. Links and forms work without this script.

const SILENCE_MS = 5000; // more than two heartbeats
const GIVE_UP_MS = 15000; // longer than the server's timeout for API requests
const RETRY_MS = 1000;
const TYPING_MS = 50;

const connection = document.getElementById("connection");
let events, silence, retry;
let confirmedAt = new Date();

function report(state, text) {
  document.body.dataset.connection = state;
  // Avoid needless updates, because screen readers announce every change.
  if (connection.textContent !== text) connection.textContent = text;
}

function outOfDate(why) {
  clearTimeout(silence);
  report("stale", `Out of date since ${confirmedAt.toLocaleTimeString()}. ${why}`);
}

function expectEvent() {
  clearTimeout(silence);
  silence = setTimeout(outOfDate, SILENCE_MS, "The server is slow. Waiting for it…");
}

function current() {
  confirmedAt = new Date();
  report("live", "Live");
  expectEvent();
  connectIn(GIVE_UP_MS);
}

function failed(why) {
  events.close();
  outOfDate(why);
  connectIn(RETRY_MS);
}

function connectIn(milliseconds) {
  clearTimeout(retry);
  retry = setTimeout(connect, milliseconds);
}

function connect() {
  events?.close();
  // Browsers open only six connections to a host, so hidden tabs close theirs.
  if (document.hidden) {
    clearTimeout(silence);
    return report("paused", "Updating…");
  }
  connectIn(GIVE_UP_MS);
  events = new EventSource(location.href);
  events.addEventListener("page", ({ data }) => {
    const page = new DOMParser().parseFromString(JSON.parse(data), "text/html");
    document.title = page.title;
    // :focus would match nothing while another window is in front.
    const address = document.activeElement.closest("main a:not([data-in-place])")?.href;
    for (const id of ["navigation", "main"]) patch(document.getElementById(id), page.getElementById(id));
    if (address) refocus(address);
    current();
  });
  events.addEventListener("current", current);
  events.addEventListener("problem", ({ data }) => failed(JSON.parse(data)));
  events.addEventListener("expired", () => location.reload());
  events.addEventListener("error", () => {
    failed("The connection is lost. Trying again… If the problem persists, reload.");
    reloadIfSignedOut();
  });
}

// An EventSource doesn't reveal why it failed. The web UI never refuses /healthz, so a refusal comes from a proxy
// whose session has ended. Reloading shows that proxy's sign-in page.
async function reloadIfSignedOut() {
  const response = await fetch("/healthz", { signal: AbortSignal.timeout(SILENCE_MS) }).catch(() => null);
  if ([401, 403].includes(response?.status)) location.reload();
}

// Updates only the DOM nodes that differ, which preserves the focus, typed text, open details and a screen reader's position.
function patch(node, wanted) {
  if (node.isEqualNode(wanted)) return;
  if (node.nodeName !== wanted.nodeName || !(node instanceof Element)) return node.replaceWith(wanted);
  for (const name of node.getAttributeNames()) if (!wanted.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  const children = [...node.childNodes];
  for (const child of [...wanted.childNodes]) {
    if (children.length) patch(children.shift(), child);
    else node.append(child);
  }
  for (const child of children) child.remove();
}

// Rows are patched by position, so when they move, the focus must follow its link. Otherwise Enter would open another row.
function refocus(address) {
  if (document.activeElement.href === address) return;
  const main = document.getElementById("main");
  const link = [...main.querySelectorAll("a")].find(({ href }) => href === address);
  (link ?? main).focus({ preventScroll: true });
}

function show(address, delay) {
  history.replaceState(null, "", address);
  events?.close();
  connectIn(delay);
}

document.addEventListener("input", ({ target }) => {
  if (!target.matches("main [type=search]")) return;
  const address = new URL(location);
  address.searchParams.set(target.name, target.value);
  address.searchParams.delete(`${target.name}-page`);
  show(address, TYPING_MS);
});

document.addEventListener("submit", (event) => {
  if (event.target.matches("main [role=search]")) event.preventDefault();
});

document.addEventListener("click", (event) => {
  const link = event.target.closest("[data-in-place]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  show(link.href, 0);
  // Don't scroll for keyboard users, so that the focused link stays in view.
  if (event.detail && link.closest(".pages")) link.closest("section").scrollIntoView();
});

function start() {
  expectEvent();
  connect();
}

document.addEventListener("visibilitychange", start);
start();
