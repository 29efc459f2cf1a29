// Runs at the end of the job, however that ends: stops the command of main.mjs, so that `exec` releases the daemon.
import fs from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

// `exec` tries to release for 30 seconds.
const RELEASE_TIMEOUT_MS = 40_000;

const folder = process.env.STATE_folder ?? "";
/** @param {string} name */
const file = (name) => path.join(folder, name);

if (folder && fs.existsSync(file("wanted"))) {
  fs.rmSync(file("wanted"));
  const deadline = Date.now() + RELEASE_TIMEOUT_MS;
  while (!fs.existsSync(file("exit")) && Date.now() < deadline) await sleep(50);
  process.stderr.write(fs.readFileSync(file("log")));
  if (!fs.existsSync(file("exit"))) {
    console.error("warning: bko-install has not exited; the server releases the build automatically later");
  }
}
if (folder) fs.rmSync(folder, { recursive: true, force: true });
