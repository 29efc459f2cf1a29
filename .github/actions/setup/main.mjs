// Starts `bko-install exec` in the background, and hands its variables to the later steps. post.mjs stops it.
import { spawn } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const SETTINGS = [
  "url", "ca", "cert", "key", "token", "oidc-audience", "gateway-host", "gateway-port", "gateway-ip",
  "repo", "name", "arch", "untrusted",
];

// The command of `exec`: it writes its variables and the folder of its Docker wrappers, and runs until the file `wanted` is removed.
const HOLD = `
  printf '%s\\n' "BUILDX_CONFIG=$BUILDX_CONFIG" "BUILDX_BUILDER=$BUILDX_BUILDER" "DOCKER_BUILDKIT=$DOCKER_BUILDKIT" >"$0/new"
  printf '%s\\n' "\${PATH%%:*}" >"$0/path"
  mv "$0/new" "$0/variables"
  while [ -e "$0/wanted" ]; do sleep 1; done`;

// Records that `exec` has exited. A process id cannot show that, since it may be reused or never be reaped.
const RECORD_EXIT = `"$@"; echo $? >"$0/new-exit"; mv "$0/new-exit" "$0/exit"`;

/** @param {string} name */
const input = (name) => (process.env[`INPUT_${name.toUpperCase()}`] ?? "").trim();

/**
 * @param {number} code
 * @param {string} message
 * @param {string} hint
 * @returns {never}
 */
function fail(code, message, hint) {
  console.error(`error: ${message}\n\nhint: ${hint}`);
  process.exit(code);
}

/**
 * The path of a file through which the runner takes values from a step.
 * @param {string} variable
 */
function runnerFile(variable) {
  return process.env[variable] || fail(2, `${variable} is not set`, "run this action as a step of a workflow");
}

/**
 * The environment of `exec`.
 * @param {string} folder
 */
function environment(folder) {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("INPUT_"));
  // Keys are written below TMPDIR, and the runner empties this folder even after a killed job.
  /** @type {NodeJS.ProcessEnv} */
  const variables = { ...Object.fromEntries(inherited), TMPDIR: folder };
  for (const name of SETTINGS.filter(input)) {
    const suffix = name === "url" ? "BUILDD_URL" : name.toUpperCase().replaceAll("-", "_");
    variables[`BUILDKIT_OPERATOR_${suffix}`] = input(name);
  }
  if (!variables.BUILDKIT_OPERATOR_BUILDD_URL) {
    const command = "bko-install credentials --no-token --no-client-cert --format github | sh";
    fail(2, 'the input "url" is empty', `"${command}" sets the repository's variables`);
  }
  variables.BUILDKIT_OPERATOR_REPO ||= `${variables.GITHUB_SERVER_URL}/${variables.GITHUB_REPOSITORY}`;
  return variables;
}

const [stateFile, variablesFile] = ["GITHUB_STATE", "GITHUB_ENV"].map(runnerFile);
const folder = fs.mkdtempSync(path.join(process.env.RUNNER_TEMP || os.tmpdir(), "bko-setup-"));
/** @param {string} name */
const file = (name) => path.join(folder, name);
fs.appendFileSync(stateFile, `folder=${folder}\n`);
const env = environment(folder);
const executable = input("executable") || "bko-install";
const log = fs.openSync(file("log"), "a");
fs.writeFileSync(file("wanted"), "");
const command = [executable, "exec", "--", "sh", "-c", HOLD, folder];
spawn("sh", ["-c", RECORD_EXIT, folder, ...command], { env, detached: true, stdio: ["ignore", log, log] }).unref();

// `exec` limits this wait itself, with BUILDKIT_OPERATOR_ROUTE_WAIT.
let printed = 0;
for (let done = false; !done; ) {
  await sleep(50);
  done = fs.existsSync(file("variables")) || fs.existsSync(file("exit"));
  const text = fs.readFileSync(file("log"));
  process.stderr.write(text.subarray(printed));
  printed = text.length;
}
// post.mjs prints only what comes later.
fs.truncateSync(file("log"));

if (fs.existsSync(file("exit"))) {
  process.exitCode = Number(fs.readFileSync(file("exit"), "utf8")) || 1;
  if ([126, 127].includes(process.exitCode)) {
    fail(2, `cannot run "${executable}"`, 'install bko-install in an earlier step, or give its path in the input "executable"');
  }
} else {
  fs.appendFileSync(variablesFile, fs.readFileSync(file("variables")));
  if (process.env.GITHUB_PATH) fs.appendFileSync(process.env.GITHUB_PATH, fs.readFileSync(file("path")));
}
