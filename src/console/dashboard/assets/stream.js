// The page's stream of events, which `events.rs` describes. A tab that is hidden or paused holds none.

import { append, followed, startLog } from "./log.js";
import { announce, parse } from "./page.js";
import { patch } from "./patch.js";
import { backOff, mayReload, streamAddress } from "./rules.js";

const WORDS = { live: "Live", reconnecting: "Reconnecting", stale: "Not up to date", paused: "Paused", gone: "Stopped" };

const status = () => document.querySelector("#head .state")?.textContent ?? "";

/** @param {HTMLElement} indicator */
export function watch(indicator) {
  const [label, button] = indicator.children;
  /** @type {EventSource | undefined} */
  let source;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let retry;
  let [failures, isPaused, isOver] = [0, false, false];

  /** @param {keyof typeof WORDS} state */
  function show(state, why = "") {
    label.textContent = why ? `${WORDS[state]}: ${why}` : WORDS[state];
    if (why && indicator.dataset.state !== state) announce(label.textContent);
    indicator.dataset.state = state;
  }

  /** Holds a new stream if one is wanted, and otherwise none. */
  function connect() {
    source?.close();
    clearTimeout(retry);
    if (isPaused || isOver || document.hidden) return;
    const last = () => followed()?.dataset.follow ?? "";
    const stream = (source = new EventSource(streamAddress(location.href, last())));
    let startsAnew = false;
    stream.onopen = () => {
      [failures, startsAnew] = [0, !last()];
      show("live");
    };
    stream.onerror = () => {
      if (indicator.dataset.state !== "stale") show("reconnecting");
      // The browser tries again by itself, unless it was refused.
      if (stream.readyState === EventSource.CLOSED) retry = setTimeout(probe, backOff(failures++));
    };
    stream.addEventListener("page", ({ data }) => update(data));
    stream.addEventListener("lines", ({ data, lastEventId }) => {
      append(data, lastEventId, startsAnew);
      startsAnew = false;
    });
    stream.addEventListener("end", () => announce("The log has ended.", true));
    stream.addEventListener("stale", ({ data }) => show("stale", data));
    stream.addEventListener("gone", ({ data }) => leave(data));
    stream.addEventListener("done", () => {
      stop();
      indicator.hidden = true;
    });
  }

  /** @param {string} html */
  function update(html) {
    const [log, before] = [followed(), status()];
    patch(parse(html));
    show("live");
    if (status() && status() !== before) announce(status());
    // The server decides when a stream begins whether it has a log to follow.
    if (followed() && followed() !== log) {
      startLog();
      connect();
    }
  }

  /** A stream does not tell why it was refused. Whoever is signed out is led away from the page itself. */
  async function probe() {
    const answer = await fetch(location.href, { method: "HEAD", redirect: "manual" }).catch(() => undefined);
    if (answer?.type === "opaqueredirect") leave("you are signed out");
    else connect();
  }

  function stop() {
    isOver = true;
    connect();
    button.remove();
  }

  /** @param {string} why */
  function leave(why) {
    stop();
    show("gone", why);
    if (!mayReload(history.state?.reloadedAt, Date.now())) return;
    history.replaceState({ reloadedAt: Date.now() }, "");
    location.reload();
  }

  button.addEventListener("click", () => {
    isPaused = !isPaused;
    button.textContent = isPaused ? "Resume" : "Pause";
    show(isPaused ? "paused" : "reconnecting");
    connect();
  });
  document.addEventListener("visibilitychange", connect);
  startLog();
  connect();
}
