// A developer uses the terminal on a real node, through Traefik. `tests/node/apps/browser.rs` has made the app.

import assert from "node:assert/strict";

import { ask, eventually, given, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

const PAGE = `/apps/${given.app}/terminal`;

let dana, page;
let [sockets, round] = [0, 0];

const screen = async () => (await dana.text("#screen .xterm-rows")).replaceAll("\u00a0", " ");
const focused = () => page.evaluate(() => document.activeElement.id || document.activeElement.ariaLabel);

/** Waits until the screen has this, and returns the match. A problem ends the wait. */
async function shows(pattern) {
  const found = await eventually(`the terminal shows ${pattern}`, async () => {
    return (await screen()).match(pattern) ?? page.locator("#problem").isVisible();
  });
  assert.notEqual(found, true, await dana.text("#terminal"));
  return found;
}

async function says(outcome) {
  await eventually(outcome, async () => (await dana.text("#outcome")) === outcome || page.locator("#start").isVisible());
  assert.equal(await dana.text("#outcome"), outcome, await dana.text("#terminal"));
}

/** Checking makes the window narrow for a moment. */
async function check() {
  await dana.check();
  await eventually("the terminal is wide again", async () => (await page.locator(".xterm-screen").boundingBox()).width > 800);
}

async function enter(line) {
  await page.keyboard.type(line);
  await page.keyboard.press("Enter");
}

async function start(label, command) {
  await page.getByLabel("Open", { exact: true }).selectOption({ label });
  if (command) await page.locator("#command").fill(command);
  await page.getByRole("button", { name: "Start" }).click();
}

/** The columns that the shell believes in, once its rows are those of the screen. */
function columns() {
  return eventually("the shell has the window's size", async () => {
    await enter(`clear; echo "${++round}: $(stty size)."`);
    const [, rows, columns] = await shows(new RegExp(`^${round}: (\\d+) (\\d+)\\.`, "m"));
    return Number(rows) === (await page.locator("#screen .xterm-rows > div").count()) && Number(columns);
  });
}

await tell({
  async "a link starts nothing"() {
    // The certificate is of the test's own authority.
    dana = await Visitor.of(given.url, { ignoreHTTPSErrors: true });
    page = dana.page.on("websocket", () => sockets++);
    await dana.open(`${PAGE}?resource=Postgres/db`);
    await dana.submit("Sign in", { email: given.email, password: given.password });
    await page.locator("#start:enabled").waitFor();
    assert.deepEqual(await dana.texts("#target option"), ["Shell in web.1", "One-off command", "psql in db", "valkey-cli in cache"]);
    assert.equal(await page.locator("#target").inputValue(), "Postgres/db");
    await check();
    assert.equal(sockets, 0);
  },

  async "a shell, by keyboard"() {
    await page.locator("#target").focus();
    for (const key of ["Home", "Tab", "Enter"]) await page.keyboard.press(key);
    await says("Connected.");
    await shows(/\$ /);
    await enter(`printf '\\033[38;2;255;160;0m%s \\303\\251\\033[0m\\n' "<b>$SHPYRD_PROCESS</b>"`);
    await shows(/^<b>web<\/b> é/m);
    await page.keyboard.type("ls /etc/passw\t");
    await shows(/ls \/etc\/passwd/);
    await page.keyboard.press("Enter");
    await page.keyboard.press("Shift+Tab");
    assert.equal(await focused(), "screen-reader");
    await page.keyboard.press("Tab");
    assert.equal(await focused(), "Terminal input");
    await check();
  },

  async "the size follows the window"() {
    const wide = await columns();
    const rows = await page.locator("#screen .xterm-rows > div").count();
    await page.setViewportSize({ width: 1000, height: 1000 });
    await eventually("more rows", async () => (await page.locator("#screen .xterm-rows > div").count()) > rows);
    const narrow = await columns();
    assert.ok(narrow > 40 && narrow < wide, `${wide} columns have become ${narrow}`);
  },

  async "Ctrl-C interrupts, also a flood"() {
    await enter("sh -c 'echo asleep; exec sleep 1000'");
    await shows(/^asleep/m);
    await page.keyboard.press("Control+C");
    await enter('echo "code $?"');
    await shows(/code 130/);
    await enter("seq 999999999");
    await shows(/^\d{7}/m);
    await page.keyboard.press("Control+C");
    await shows(/\$\s*$/);
    await enter("exit 7");
    await says("Exited with code 7.");
  },

  async "the clients of add-ons"() {
    await start("psql in db");
    await shows(/=[>#] /);
    await enter("SELECT 6 * 7 AS answer;");
    await shows(/answer\s+-+\s+42/);
    await enter("\\q");
    await says("Exited with code 0.");
    await start("valkey-cli in cache");
    await shows(/6379> /);
    await enter("INCRBY visits 42");
    await shows(/\(integer\) 42/);
    await page.getByRole("button", { name: "Stop" }).click();
    await says("Stopped.");
  },

  async "a one-off command"() {
    await start("One-off command", 'printf "migrate? "; read answer; echo "$answer, in $SHPYRD_PROCESS"; exit 3');
    await shows(/^migrate\? /m);
    await enter("yes");
    await shows(/^yes, in run/m);
    await says("Exited with code 3.");
    await check();
  },

  async "a removed role ends the shell, and the page says why"() {
    await start("Shell in web.1");
    await says("Connected.");
    await ask("demote");
    await says("Not connected.");
    mentions(await dana.text("#problem"), "developer");
    await check();
    await start("Shell in web.1");
    await dana.sees("The console has not accepted the connection.", "#problem");
    await dana.open(PAGE, 403);
  },
});
