// Makes the live regions equal to those of a fresh page. Nodes are kept where they can be, and with them focus,
// selection, scroll positions and what was typed.

import { pair } from "./rules.js";

/** @param {Document} fresh */
export function patch(fresh) {
  const focused = document.activeElement;
  document.title = fresh.title;
  for (const region of document.querySelectorAll("[data-live]")) {
    const next = fresh.getElementById(region.id);
    if (next) update(region, next);
  }
  // A node that is moved loses the focus.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

/**
 * @param {Node} shown
 * @param {Node} fresh
 */
function update(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (!(shown instanceof Element && fresh instanceof Element)) {
    shown.nodeValue = fresh.nodeValue;
  } else if (!shown.matches("[data-follow], #follow")) {
    attributes(shown, fresh);
    children(shown, fresh);
  }
}

/**
 * A `details` stays as the visitor has left it, unless the server newly wants it open.
 * @param {Element} shown
 * @param {Element} fresh
 */
function attributes(shown, fresh) {
  if (fresh.hasAttribute("data-open") && !shown.hasAttribute("data-open")) shown.setAttribute("open", "");
  for (const name of new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === shown.getAttribute(name)) continue;
    if (value === null) shown.removeAttribute(name);
    else shown.setAttribute(name, value);
  }
}

/**
 * @param {Element} shown
 * @param {Element} fresh
 */
function children(shown, fresh) {
  const [before, after] = [[...shown.childNodes], [...fresh.childNodes]];
  const partners = pair(before.map(key), after.map(key));
  const kept = new Set(partners);
  before.filter((_, at) => !kept.has(at)).forEach((node) => node.remove());
  let place = shown.firstChild;
  after.forEach((next, at) => {
    const node = before[partners[at]] ?? next;
    if (node === place) place = node.nextSibling;
    else shown.insertBefore(node, place);
    if (node !== next) update(node, next);
  });
}

/**
 * An element is known by its id, a row also by its first link, and a text by what it follows.
 * @param {Node} node
 * @returns {string}
 */
function key(node) {
  if (node instanceof Element) {
    const link = node.matches("tr, li") ? node.querySelector("a")?.getAttribute("href") : "";
    return `${node.nodeName} ${node.id || link || node.classList[0] || ""}`;
  }
  return `${node.nodeName} ${node.previousSibling instanceof Element ? key(node.previousSibling) : ""}`;
}
