// A new person gets from a private repository to a rollback on a real node, by links and buttons alone.
// `tests/node/apps/journey.rs` has made the repository and the account.

import assert from "node:assert/strict";

import { eventually, given, lacks, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

/** The certificates are of the test's own authority. */
const TRUSTING = { ignoreHTTPSErrors: true };
const VARIABLES = '# From the laptop\nexport GREETING="hello, world"\nAPI_KEY=canary-key # secret\n';

let nina, page, guest;

const screen = async () => (await nina.text("#screen .xterm-rows")).replaceAll("\u00a0", " ");

/**
 * Goes to a tab of the app, from a page below it.
 * @param {string} name
 */
async function tab(name) {
  await nina.follow(given.app);
  await nina.follow(name);
}

/**
 * Stays on the page of a change until that has ended, which must be with this release.
 * @param {number} release
 */
async function goesLive(release) {
  const ended = page.locator("main").getByText(/v\d+ is live|The change failed|no release was needed|A newer change/);
  const isOver = () => eventually(`the change to v${release} ends`, () => ended.count());
  // A build and a rollout may take longer than one wait.
  await isOver().catch(isOver);
  mentions(await nina.text(), `v${release} is live`);
  await nina.check();
}

/**
 * Waits until the app's own page has these lines.
 * @param {...string} lines
 */
function serves(...lines) {
  return eventually(`the app answers with ${lines}`, async () => {
    mentions(await guest.open(`${given.appUrl}/`), ...lines);
    return true;
  });
}

/**
 * Waits until the terminal has this. A problem ends the wait.
 * @param {RegExp} pattern
 */
async function shows(pattern) {
  await eventually(`the terminal shows ${pattern}`, async () => pattern.test(await screen()) || page.locator("#problem").isVisible());
  assert.match(await screen(), pattern, await nina.text("#terminal"));
}

async function endsWell() {
  await page.locator("#start").waitFor();
  assert.equal(await nina.text("#outcome"), "Exited with code 0.", await nina.text("#terminal"));
}

/** @param {string} line */
async function enter(line) {
  await page.keyboard.type(line);
  await page.keyboard.press("Enter");
}

/**
 * @param {string} label
 * @param {string} [command]
 */
async function start(label, command) {
  await page.locator("#start:enabled").waitFor();
  await page.getByLabel("Open", { exact: true }).selectOption({ label });
  if (command) await page.locator("#command").fill(command);
  await page.getByRole("button", { name: "Start" }).click();
}

await tell({
  async "she signs in, and creates an app"() {
    [nina, guest] = [await Visitor.of(given.url, TRUSTING), await Visitor.of(given.appUrl, TRUSTING)];
    page = nina.page;
    await nina.open(`${given.url}/`);
    await nina.submit("Sign in", { email: given.email, password: given.password });
    mentions(await nina.text(), "No apps yet");
    await nina.check();
    await nina.follow("New app");
    await nina.submit("Create the app", { name: given.app });
    mentions(await nina.text(), "Connect a repository");
    await nina.follow("Cancel");
    mentions(await nina.text(), "Nothing is deployed yet");
  },

  async "Gitea refuses a wrong token, and takes the right one"() {
    await nina.follow("Deploy");
    await nina.follow("A Git revision");
    await nina.follow("Add a token");
    await nina.submit("Test and save", { address: given.repository, token: "canary-wrong" });
    mentions(await nina.text("[role=alert]"), "rejected this token");
    await nina.submit("Test and save", { token: given.token });
    mentions(await nina.text(), `There is a token for ${new URL(given.repository).host}`);
    lacks("the page Deploy", await page.content(), given.token);
  },

  async "the private repository is built, and answers"() {
    await nina.submit("Review the deploy");
    mentions(await nina.text(), given.repository);
    await nina.submit("Deploy");
    await goesLive(1);
    const address = await page.getByRole("link", { name: "Open the app" }).getAttribute("href");
    assert.equal(new URL(address).origin, given.appUrl);
    await serves("greeting: none", "note: none");
    await tab("Releases");
    await nina.follow("Builds");
    await nina.check();
    await nina.navigates(() => page.locator('main a[href$="/builds/1"]').first().click());
    await nina.sees("COPY migrate.sql");
    lacks("the build's page", await page.content(), given.token);
    await nina.check();
  },

  async "she adds a database"() {
    await tab("Resources");
    await nina.follow("Add a database");
    // This installation's default size is too small for PostgreSQL.
    await nina.submit("Create the database", { name: "db", size: "shared-m" });
    mentions(await nina.text("h1"), "Postgres db");
    await nina.check();
    await nina.follow("Attach");
    await nina.submit("Attach the add-on");
    await goesLive(2);
  },

  async "she pastes variables, which make one release"() {
    await tab("Config vars");
    await nina.follow("Paste a .env");
    await nina.submit("Set config vars", { dotenv: VARIABLES });
    await goesLive(3);
    await serves("greeting: hello, world", "note: none");
    await tab("Config vars");
    assert.deepEqual(await nina.texts("main tbody th"), ["API_KEY", "GREETING"]);
    lacks("the config vars", await page.content(), "canary-key");
  },

  async "a shell has the source and the variables"() {
    await tab("Terminal");
    // The instance of the release before may still be ending.
    await eventually("the one instance is offered", async () => {
      await page.reload();
      return (await nina.texts("#target option")).join() === "Shell in web.1,One-off command,psql in db";
    });
    await start("Shell in web.1");
    await shows(/\$ /);
    await enter('echo "$(ls *.sql): $GREETING, $API_KEY."');
    await shows(/^migrate\.sql: hello, world, canary-key\./m);
    await enter("exit");
    await endsWell();
  },

  async "she runs the migration"() {
    await start("One-off command", 'psql "$DATABASE_URL" --set ON_ERROR_STOP=1 --file migrate.sql');
    await shows(/CREATE TABLE\s+INSERT 0 1/);
    await endsWell();
    await serves("greeting: hello, world", "note: migrated");
  },

  async "a rollback takes the variables back, and leaves the data"() {
    await tab("Overview");
    await nina.check();
    await nina.follow("Roll back");
    mentions(await nina.text(), "API_KEY", "GREETING");
    await nina.check();
    await nina.submit("Roll back to v2", { config: "restore" });
    await goesLive(4);
    await serves("greeting: none", "note: migrated");
  },

  async "the releases and the audit trail have her name"() {
    await tab("Releases");
    await nina.check();
    const releases = await nina.texts("main tbody tr");
    assert.equal(releases.length, 4);
    for (const release of releases) mentions(release, given.email);
    await tab("Settings");
    await nina.follow("Audit trail");
    await nina.check();
    mentions(await nina.text("main tbody"), given.email);
    lacks("the audit trail", await page.content(), given.token, "canary");
  },
});
