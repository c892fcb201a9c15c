// Lets the Back button return to a form as the user left it, with its input, its review or its verdict.
//
// Browsers can't do that themselves, because they may not store our pages, and must not send a form again. So each
// answer to a form becomes an ordinary entry in the history, and this script keeps a copy of the page. The copy
// includes the hidden fields, so the server notices if it is out of date (confirming.py).
//
// Copies are encrypted, because a tab's storage outlasts a sign-out in another tab. Their key is in a cookie that all
// tabs share, and that ends with the browser or a sign-out. A copy is only shown to the user who made it, and only once
// the server has let them open the same address again.

const MAX_COPIES = 20;
const IS_HTTPS = location.protocol === "https:";
const KEY_COOKIE = `${IS_HTTPS ? "__Host-" : ""}quotaapi-ui-back`;

const main = document.getElementById("main");
const user = new TextEncoder().encode(document.querySelector(".user bdi").title);
const isAnswer = "posted" in document.body.dataset;
const hasForm = main.querySelector("form[method=post]") !== null;

let key; // unset if this page keeps no copy
let copy; // the name of this page's copy
let untouched; // the page as it was loaded, until it is worth a copy

function setKeyCookie(value, more = "") {
  document.cookie = `${KEY_COOKIE}=${value}; Path=/; SameSite=Lax${IS_HTTPS ? "; Secure" : ""}${more}`;
}

function forgetCopies() {
  setKeyCookie("", "; Max-Age=0");
  sessionStorage.clear();
}

function readKey() {
  const stored = document.cookie.match(`(?:^|; )${KEY_COOKIE}=([0-9a-f]{64})`)?.[1];
  const bytes = stored ? Uint8Array.fromHex(stored) : crypto.getRandomValues(new Uint8Array(32));
  if (!stored) setKeyCookie(bytes.toHex());
  return crypto.subtle.importKey("raw", bytes, "AES-GCM", false, ["encrypt", "decrypt"]);
}

// With the user's name as additional data, decrypting fails for anyone else.
function cipher(iv) {
  return { name: "AES-GCM", iv, additionalData: user };
}

// Returns the page's HTML, with the current state of each field.
function pageText() {
  const clone = main.cloneNode(true);
  const selector = "input, textarea, select option";
  const fields = main.querySelectorAll(selector);
  for (const [index, field] of clone.querySelectorAll(selector).entries()) {
    const { checked, selected, value } = fields[index];
    if (field.matches("option")) field.defaultSelected = selected;
    else if (field.type === "checkbox") field.defaultChecked = checked;
    else field.defaultValue = value;
  }
  return clone.innerHTML;
}

// The names sort by age. After a save, changed.js drops the copies whose names end with "-edit".
function copyName() {
  return `${Date.now()}-${crypto.randomUUID()}${main.querySelector("[name=version]") ? "-edit" : ""}`;
}

async function keep() {
  const text = key && pageText();
  if (!text || text === untouched) return;
  untouched = undefined;
  const iv = crypto.getRandomValues(new Uint8Array(12));
  const sealed = await crypto.subtle.encrypt(cipher(iv), key, new TextEncoder().encode(text));
  const others = Object.keys(sessionStorage).filter((name) => name !== copy).sort();
  while (others.length >= MAX_COPIES) sessionStorage.removeItem(others.shift());
  while (!tryToStore(copy, `${iv.toBase64()} ${new Uint8Array(sealed).toBase64()}`) && others.length) {
    sessionStorage.removeItem(others.shift());
  }
}

function tryToStore(name, text) {
  try {
    sessionStorage.setItem(name, text);
    return true;
  } catch {
    return false; // The storage is full.
  }
}

async function restore() {
  const stored = sessionStorage.getItem(copy);
  if (!stored || document.body.dataset.status !== "200") return;
  const [iv, sealed] = stored.split(" ").map((text) => Uint8Array.fromBase64(text));
  // This fails if the copy is from before a sign-out, or belongs to someone else.
  const text = await crypto.subtle.decrypt(cipher(iv), key, sealed).catch(() => null);
  if (!text) return;
  main.innerHTML = new TextDecoder().decode(text);
  document.getElementById("restored").hidden = false;
}

async function start({ persisted }) {
  const { type } = performance.getEntriesByType("navigation")[0];
  // Reloading an answer would otherwise empty its form.
  const isReloadedAnswer = type === "reload" && history.state?.isAnswer;
  const isReturn = history.state?.copy && (persisted || type === "back_forward" || isReloadedAnswer);
  if (!(isReturn || hasForm)) return;
  // This also makes the browser forget what was posted, so that it fetches the address instead of showing an error.
  if (!isReturn) history.replaceState({ copy: copyName(), isAnswer }, "");
  ({ copy } = history.state); // A link within the page leads to an entry without a state.
  untouched = isAnswer ? undefined : pageText();
  key = await readKey();
  await (isReturn ? restore() : keep());
}

for (const type of ["click", "auxclick"]) {
  document.addEventListener(type, ({ target }) => {
    if (!target.closest(".sign-out")) return;
    key = undefined;
    forgetCopies();
  });
}

if (location.pathname === "/sign-in") {
  forgetCopies();
} else {
  window.addEventListener("pageshow", start);
  window.addEventListener("input", keep);
  window.addEventListener("beforeunload", keep);
}
