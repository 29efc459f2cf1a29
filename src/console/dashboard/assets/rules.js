// The decisions of the scripts. Nothing here touches the page.

/** The most lines that the log window keeps. */
export const WINDOW = 2000;
/** The least time between two announcements, in milliseconds. */
export const QUIET = 5000;

/**
 * For each fresh key, the index of the shown one that it takes over, or -1. Equal keys pair in their order.
 * @param {string[]} shown
 * @param {string[]} fresh
 */
export function pair(shown, fresh) {
  /** @type {Map<string, number[]>} */
  const free = new Map();
  for (let at = shown.length - 1; at >= 0; at--) {
    const same = free.get(shown[at]) ?? [];
    same.push(at);
    free.set(shown[at], same);
  }
  return fresh.map((key) => free.get(key)?.pop() ?? -1);
}

/**
 * How many of the shown lines go when more come. A stream that starts anew sends them again.
 * @param {number} shown
 * @param {number} added
 * @param {boolean} startsAnew
 */
export function surplus(shown, added, startsAnew) {
  return startsAnew ? shown : Math.min(shown, Math.max(0, shown + added - WINDOW));
}

/** @param {{scrollTop: number, clientHeight: number, scrollHeight: number}} box */
export function isAtEnd(box) {
  return box.scrollHeight - box.scrollTop - box.clientHeight < 24;
}

/**
 * The address of a page's stream, which goes on after the line `last` if there is one.
 * @param {string} page
 * @param {string} last
 */
export function streamAddress(page, last) {
  const address = new URL(page);
  address.hash = "";
  if (last) address.searchParams.set("last", last);
  else address.searchParams.delete("last");
  return address.href;
}

/**
 * The milliseconds until the next attempt to connect.
 * @param {number} failures
 */
export function backOff(failures) {
  return Math.min(1000 * 2 ** failures, 30_000);
}

/**
 * A page that is gone again soon after it was loaded anew would be loaded for ever.
 * @param {number | undefined} reloadedAt
 * @param {number} now
 */
export function mayReload(reloadedAt, now) {
  return reloadedAt === undefined || now - reloadedAt > 60_000;
}

/**
 * Passes on one message in each quiet time. The newest waits, but a minor one displaces no other.
 * @param {(message: string) => void} say
 * @returns {(message: string, isMinor?: boolean) => void}
 */
export function paced(say) {
  let isQuiet = false;
  /** @type {{message: string, isMinor: boolean} | undefined} */
  let waiting;
  const next = () => {
    isQuiet = waiting !== undefined;
    if (!waiting) return;
    say(waiting.message);
    waiting = undefined;
    setTimeout(next, QUIET);
  };
  return (message, isMinor = false) => {
    if (!isMinor || !waiting || waiting.isMinor) waiting = { message, isMinor };
    if (!isQuiet) next();
  };
}

/**
 * A time in the visitor's zone, in the order in which the server writes it.
 * @param {Date} time
 * @param {number} offset Minutes ahead of UTC.
 */
export function local(time, offset) {
  const [day, clock] = new Date(time.getTime() + offset * 60_000).toISOString().slice(0, 19).split("T");
  const [hours, minutes] = [Math.floor(Math.abs(offset) / 60), Math.abs(offset) % 60];
  const zone = offset ? `${offset < 0 ? "−" : "+"}${hours}${minutes ? `:${minutes}` : ""}` : "";
  return { day, clock, date: `${day} ${clock} UTC${zone}` };
}

/**
 * Adds the visitor's zone to a time without one, such as that of a log line. Other text stays as it is.
 * @param {string} text
 */
export function withZone(text) {
  const isTime = /^\d{4}-\d\d-\d\d[ T]\d\d:\d\d(:\d\d)?$/.test(text.trim());
  const time = new Date(isTime ? text.trim().replace(" ", "T") : NaN);
  return Number.isNaN(time.getTime()) ? text : local(time, -time.getTimezoneOffset()).date;
}
