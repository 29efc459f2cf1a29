import assert from "node:assert/strict";
import { test } from "node:test";

import * as rules from "../../../src/console/dashboard/assets/rules.js";

test("nodes pair by their keys, and equal keys in their order", () => {
  assert.deepEqual(rules.pair(["a", "p", "b", "p"], ["new", "b", "p", "p", "p"]), [-1, 2, 1, 3, -1]);
});

test("the log window keeps its last 2,000 lines", () => {
  assert.equal(rules.surplus(1990, 10, false), 0);
  assert.equal(rules.surplus(1990, 11, false), 1);
  assert.equal(rules.surplus(5, 2000, false), 5);
});

test("a stream that starts anew replaces all lines", () => {
  assert.equal(rules.surplus(7, 1, true), 7);
});

test("a log is followed until it is scrolled up by more than a line", () => {
  const at = (scrollTop) => rules.isAtEnd({ scrollTop, clientHeight: 100, scrollHeight: 1000 });
  assert.deepEqual([at(900), at(899.5), at(860)], [true, true, false]);
});

test("a stream keeps the page's query and names only its own last line", () => {
  const page = "http://127.0.0.1/ui/log?q=a&last=1#L3";
  assert.equal(rules.streamAddress(page, "7&x"), "http://127.0.0.1/ui/log?q=a&last=7%26x");
  assert.equal(rules.streamAddress(page, ""), "http://127.0.0.1/ui/log?q=a");
});

test("attempts to connect slow down to one in 30 s", () => {
  assert.deepEqual([0, 1, 5, 5000].map(rules.backOff), [1000, 2000, 30_000, 30_000]);
});

test("a page that is gone again at once is not loaded again", () => {
  assert.deepEqual([undefined, 999_000, 0].map((at) => rules.mayReload(at, 1_000_000)), [true, false, true]);
});

test("one message is announced in 5 s, and a line of a log displaces no state", ({ mock }) => {
  mock.timers.enable({ apis: ["setTimeout"] });
  const said = [];
  const announce = rules.paced((message) => said.push(message));
  for (const message of ["queued", "running", "failed"]) announce(message);
  announce("a line", true);
  mock.timers.tick(4999);
  assert.deepEqual(said, ["queued"]);
  mock.timers.tick(1);
  assert.deepEqual(said, ["queued", "failed"]);
  mock.timers.tick(5000);
  announce("another line", true);
  assert.deepEqual(said, ["queued", "failed", "another line"]);
});

test("a local time names its zone", () => {
  const date = (offset) => rules.local(new Date("2026-01-01T02:00:00Z"), offset).date;
  assert.deepEqual([0, 330, -180].map(date), [
    "2026-01-01 02:00:00 UTC",
    "2026-01-01 07:30:00 UTC+5:30",
    "2025-12-31 23:00:00 UTC−3",
  ]);
});

test("a typed time without a zone is the visitor's", () => {
  const time = new Date(2026, 2, 2, 14, 0, 5);
  assert.equal(rules.withZone(" 2026-03-02 14:00:05"), rules.local(time, -time.getTimezoneOffset()).date);
  for (const text of ["", "2h", "2026-03-02T14:00Z", "2026-13-02 14:00"]) assert.equal(rules.withZone(text), text);
});
