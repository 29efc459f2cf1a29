// What every story has: what its test has given, a way to ask it for more, and waiting. See `tests/kit/story.rs`.

import { AssertionError } from "node:assert";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

export const given = JSON.parse(process.env.BKO_GIVEN ?? "{}");

/** How long anything may take that must happen, in milliseconds. It says nothing about speed. */
export const DEADLINE = 150_000;
const LATE = 75;

class TimeoutError extends Error {
  name = "TimeoutError";
}

/** Faults after which the story goes on, so that one run tells of all. */
export const faults = new Set();
/** What ends with the story, the last first. Each is told whether it has failed. */
export const endings = [];

let answers;

/** Asks the test. One question waits for the answer to the one before. */
export async function ask(what, details = {}) {
  answers ??= createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  console.log(JSON.stringify([what, details]));
  return JSON.parse((await answers.next()).value);
}

/** Polls until `look` neither throws nor gives something false, and returns what it gave. */
export async function eventually(what, look) {
  const begun = performance.now();
  for (let cause; ; await pause(Math.min(400, 30 + (performance.now() - begun) / 8))) {
    try {
      const seen = await look();
      if (seen) return seen;
    } catch (error) {
      cause = error;
    }
    if (performance.now() - begun > DEADLINE) throw new TimeoutError(what, { cause });
  }
}

export function mentions(text, ...parts) {
  const missing = parts.filter((part) => !text.includes(part));
  if (missing.length) throw new AssertionError({ message: `want ${missing.join(" and ")} in:\n${text.slice(0, 3000)}` });
}

export function lacks(what, text, ...parts) {
  const part = parts.find((part) => text.includes(part));
  if (part === undefined) return;
  const at = text.indexOf(part);
  throw new AssertionError({ message: `${what} has ${JSON.stringify(part)}: ${text.slice(Math.max(0, at - 200), at + 200)}` });
}

/** Starts a program. `printed` grows with both of its outputs, and `code` is set at its end. */
export function start(program, words, options = {}) {
  const child = spawn(program, words, { stdio: ["ignore", "pipe", "pipe"], ...options });
  const running = { child, printed: "", output: "", code: undefined };
  child.stdout.on("data", (data) => (running.output += data));
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (running.printed += data));
  child.on("close", (code, signal) => (running.code = code ?? signal));
  endings.push(() => child.kill("SIGKILL"));
  const last = () => `${program} ${words.join(" ")}:\n${running.printed.slice(-3000)}`;
  const until = (what, look) =>
    eventually(what, look).catch(() => Promise.reject(new TimeoutError(`${what}, of ${last()}`)));
  /** Waits until it has printed this, and returns the match. */
  running.prints = async (pattern) => {
    await until(`the words ${pattern}`, () => pattern.test(running.printed) || running.code !== undefined);
    return running.printed.match(pattern) ?? Promise.reject(new Error(`the end without ${pattern}, of ${last()}`));
  };
  /** Waits for its end with this code, or with any other than 0 for "failure". Returns its standard output. */
  running.ends = async (wanted = 0) => {
    await until("the end", () => running.code !== undefined);
    if (wanted === "failure" ? running.code === 0 : running.code !== wanted) {
      throw new Error(`the code ${running.code} instead of ${wanted}, of ${last()}`);
    }
    return running.output;
  };
  return running;
}

/** Runs the stages in a row, up to the first that fails, and ends the process. */
export async function tell(stages) {
  let failure;
  for (const [name, stage] of Object.entries(stages)) {
    const begun = performance.now();
    await stage().catch((error) => (failure = error));
    console.error(`${((performance.now() - begun) / 1000).toFixed(1).padStart(6)} s  ${name}`);
    if (failure) break;
  }
  if (failure) console.error(failure);
  for (const end of endings.reverse()) await (async () => end(Boolean(failure)))().catch((error) => faults.add(error));
  for (const fault of faults) console.error("fault:", fault);
  process.exit(faults.size ? 1 : !failure ? 0 : failure.name === "TimeoutError" ? LATE : 1);
}
