// What the other scripts do to the page: reading HTML of the server, local times, and announcements.

import { local, paced } from "./rules.js";

/** @typedef {{createHTML: (html: string) => string}} Policy */
/** @type {Policy} */
const asItIs = { createHTML: (html) => html };
const { trustedTypes } = /** @type {{trustedTypes?: {createPolicy: (name: string, rules: Policy) => Policy}}} */ (window);
// It is given only what this page's own stream has sent, which the server has escaped.
const policy = trustedTypes?.createPolicy("stream", asItIs) ?? asItIs;

/** @param {string} html */
export function parse(html) {
  const parsed = new DOMParser().parseFromString(policy.createHTML(html), "text/html");
  localise(parsed);
  return parsed;
}

/**
 * Puts times in the visitor's zone.
 * @param {Document} root
 */
export function localise(root) {
  for (const element of root.querySelectorAll("time")) {
    const time = new Date(element.dateTime);
    if (Number.isNaN(time.getTime())) continue;
    const { day, clock, date } = local(time, -time.getTimezoneOffset());
    element.title = date;
    const minute = clock.slice(0, 5);
    /** @type {Record<string, string>} */
    const forms = { date, log: `${day} ${clock}`, minute, "day-minute": `${day.slice(5)} ${minute}` };
    if (element.dataset.local) element.textContent = forms[element.dataset.local] ?? date;
  }
}

/** Tells a screen reader. */
export const announce = paced((message) => document.getElementById("announcer")?.replaceChildren(message));
