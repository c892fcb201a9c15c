// Turns the page into a newer version of itself, and changes only the DOM nodes that differ.
//
// The focus, typed and selected text, open details, scroll positions and a screen reader's position all belong to
// nodes. To keep them, an element must be recognised even if a callout or a row has appeared before it. An element is
// recognised by its ID, or else by its first text, which is usually a section's heading or a row's name.

export function patchPage(page) {
  const focused = document.activeElement;
  const address = focused.closest("main a:not([data-in-place])")?.href;
  if (document.title !== page.title) document.title = page.title;
  for (const id of ["navigation", "main"]) patch(document.getElementById(id), page.getElementById(id));
  refocus(focused, address);
}

// A node loses the focus when it moves. And if a link's node was reused, Enter would open something else.
function refocus(focused, address) {
  const main = document.getElementById("main");
  const isIntact = focused.isConnected && (!address || focused.href === address);
  const target = isIntact ? focused : [...main.querySelectorAll("a")].find(({ href }) => href === address);
  if (target !== document.activeElement) (target ?? main).focus({ preventScroll: true });
}

function patch(node, wanted) {
  if (node.isEqualNode(wanted)) return;
  if (!(node instanceof Element)) {
    node.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of node.getAttributeNames()) if (!wanted.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  patchChildren(node, wanted);
}

function patchChildren(parent, wanted) {
  const counterparts = recognise(parent, wanted);
  const recognised = new Set(counterparts.values());
  const remaining = [...parent.childNodes];
  for (const child of [...wanted.childNodes]) {
    let old = counterparts.get(child);
    if (old) {
      while (!recognised.has(remaining[0])) remaining.shift().remove();
    } else if (remaining.length && !recognised.has(remaining[0]) && kindOf(remaining[0]) === kindOf(child)) {
      old = remaining[0];
    }
    if (!old || old !== remaining[0]) parent.insertBefore(old ?? child, remaining[0] ?? null);
    if (old) {
      remaining.splice(remaining.indexOf(old), 1);
      patch(old, child);
    }
  }
  for (const child of remaining) child.remove();
}

// Maps each child of `wanted` to the child of `parent` with the same identity, if there is one.
function recognise(parent, wanted) {
  const candidates = Map.groupBy(parent.children, identityOf);
  return new Map([...wanted.children].map((child) => [child, candidates.get(identityOf(child))?.shift()]));
}

function kindOf(node) {
  return [node.nodeName, node.id, node.name].join();
}

function identityOf(element) {
  if (element.id) return kindOf(element);
  const texts = document.createNodeIterator(element, NodeFilter.SHOW_TEXT, ({ data }) => data.trim() !== "");
  return [kindOf(element), texts.nextNode()?.data].join();
}
