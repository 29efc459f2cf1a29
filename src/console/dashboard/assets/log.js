// The log window that the page's stream adds to. It follows the end unless the visitor has scrolled up.

import { announce, parse } from "./page.js";
import { WINDOW, isAtEnd, surplus } from "./rules.js";

/** @returns {HTMLElement | null} */
export const followed = () => document.querySelector("[data-follow]");

/** Starts the window at its end, unless the address names one of its lines. */
export function startLog() {
  for (const stored of document.querySelectorAll("[data-from-end]")) stored.scrollTop = stored.scrollHeight;
  const log = followed();
  const button = document.getElementById("follow");
  if (!log || !button) return;
  log.onscroll = () => (button.hidden = isAtEnd(log));
  button.onclick = () => {
    log.scrollTop = log.scrollHeight;
    log.focus();
  };
  if (!log.contains(document.getElementById(location.hash.slice(1)))) log.scrollTop = log.scrollHeight;
}

/**
 * @param {string} html
 * @param {string} id Of the last line, if lines have ids.
 * @param {boolean} startsAnew Whether these lines replace those that are shown.
 */
export function append(html, id, startsAnew) {
  const log = followed();
  if (!log) return;
  const lines = [...parse(html).body.children].slice(-WINDOW);
  const [follows, top, height] = [isAtEnd(log), log.scrollTop, log.scrollHeight];
  [...log.children].slice(0, surplus(log.childElementCount, lines.length, startsAnew)).forEach((line) => line.remove());
  const lost = startsAnew ? 0 : height - log.scrollHeight;
  log.append(...lines);
  log.scrollTop = follows ? log.scrollHeight : top - lost;
  if (id) log.dataset.follow = id;
  const newest = lines.at(-1)?.lastElementChild?.textContent;
  if (follows && newest) announce(newest.slice(0, 200), true);
}
