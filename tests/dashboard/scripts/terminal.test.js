import assert from "node:assert/strict";
import { test } from "node:test";

import { BACKLOG, Backlog } from "../../../src/console/dashboard/assets/terminal-backlog.js";
import { CHUNK, Session } from "../../../src/console/dashboard/assets/terminal-session.js";

const SIZE = { columns: 80, rows: 24 };
const bytes = (text) => new TextEncoder().encode(text);

/** A session over a played socket. `sent` has texts as JSON, and binary messages as text. */
function played() {
  const [sent, heard] = [[], []];
  const socket = {
    send: (data) => sent.push(typeof data === "string" ? JSON.parse(data) : new TextDecoder().decode(data)),
    close: () => socket.onclose(),
  };
  const note = (what) => heard.push(what);
  const listener = { output: (data) => note(new TextDecoder().decode(data)), notice: note, ready: note, end: note };
  const session = new Session(socket, { command: ["a b"], size: SIZE }, listener);
  const say = (message) => socket.onmessage({ data: JSON.stringify(message) });
  return { session, socket, say, sent, heard };
}

function ready(input) {
  const all = played();
  all.socket.onopen();
  all.say({ ready: { input } });
  all.sent.length = all.heard.length = 0;
  return all;
}

test("keys and a new size wait until the program reads", () => {
  const { session, socket, say, sent, heard } = played();
  socket.onopen();
  session.type(bytes("ls\r"));
  session.resize({ columns: 100, rows: 30 });
  say({ event: { notice: "Entering web.1" } });
  assert.deepEqual(sent.splice(0), [{ start: { command: ["a b"], input: "terminal", size: SIZE } }]);
  say({ ready: { input: "terminal" } });
  session.type(bytes("\x03"));
  assert.deepEqual(sent, [{ resize: { columns: 100, rows: 30 } }, "\0ls\r", "\0\x03"]);
  socket.onmessage({ data: bytes("\x02oops").buffer });
  say({ end: { exitCode: 3 } });
  assert.deepEqual(heard, ["Entering web.1", true, "oops", { exitCode: 3, problem: undefined }]);
});

test("a long paste arrives whole, in messages that the server takes", () => {
  const { session, sent } = ready("terminal");
  const text = "0123456789".repeat(CHUNK / 4);
  session.type(bytes(text));
  assert.deepEqual(sent.map((message) => message.length - 1), [CHUNK, CHUNK, CHUNK / 2]);
  assert.equal(sent.map((message) => message.slice(1)).join(""), text);
});

test("without a terminal, Enter ends a line and Ctrl-C cancels", () => {
  const { session, socket, sent, heard } = ready("stream");
  session.resize(SIZE);
  for (const keys of ["yes\r", "\x03", "late"]) session.type(bytes(keys));
  socket.onclose();
  assert.deepEqual([sent, heard], [["\0yes\n", "cancel"], [{}]]);
});

test("a second stop does not wait for the server", () => {
  const { session, heard } = ready("terminal");
  session.stop();
  assert.deepEqual(heard, []);
  session.stop();
  assert.deepEqual(heard, [{}]);
});

test("each bad end is told once, with its reason", () => {
  const errors = ({ heard }) => heard.map(({ problem }) => problem.error);
  const [refused, lost, revoked, missing] = [played(), ready("terminal"), ready("terminal"), ready("terminal")];
  revoked.say({ problem: { error: "no role" } });
  missing.say({ end: { exitCode: 127, error: "not found" } });
  for (const { socket } of [refused, lost, revoked, missing]) socket.onclose();
  assert.deepEqual([refused, lost, revoked, missing].map(errors), [
    ["the console has not accepted the connection"],
    ["the connection was lost"],
    ["no role"],
    ["not found"],
  ]);
});

test("a flood loses its oldest part and says so, and its end is shown", () => {
  const [drawn, pending] = [[], []];
  const backlog = new Backlog({
    write(data, done) {
      drawn.push(data);
      if (done) pending.push(done);
    },
  });
  for (const letter of "abcdef") backlog.add(letter.repeat(BACKLOG / 2));
  backlog.add("$");
  assert.equal(drawn.length, 1);
  while (pending.length) pending.shift()();
  backlog.add("!");
  assert.deepEqual(drawn.map((part) => (part.includes("left out") ? "…" : part[0])), [..."a…f$!"]);
});
