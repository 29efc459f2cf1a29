// A person with a browser, and the one check that a page is sound.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import { DEADLINE, endings, eventually, faults, given } from "./story.js";

const require = createRequire(import.meta.url);
const AXE = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const IS_FIREFOX = given.browser === "firefox";
const WIDE = { width: 1280, height: 800 };
/** Nothing may overflow the narrowest screen. Screenshots are of a usual phone. */
const [NARROW, PHONE] = [{ width: 320, height: 640 }, { width: 375, height: 667 }];
/** In bytes, as they are sent. */
const FIRST_LOAD = 60_000;

/** The paths of the pages that were checked. */
export const checked = new Set();

let browser;

/** Starts Chromium, or Firefox if the test has asked for that. */
export async function launch() {
  const launched = await (IS_FIREFOX ? firefox() : chromium());
  endings.push(() => launched.close());
  return launched;
}

/** It reaches only the one address that the test's hosts have. */
function firefox() {
  const firefoxUserPrefs = {
    "network.dns.forceResolve": Object.values(given.hosts)[0],
    // Playwright's profile switches the rest of the background network off.
    "network.captive-portal-service.enabled": false,
    "network.trr.mode": 5,
    "network.proxy.type": 0,
    "dom.push.connection.enabled": false,
    // Cookies are partitioned, as they are for people.
    "network.cookie.cookieBehavior": 5,
  };
  // This channel drives a stock Firefox, by WebDriver BiDi.
  const stock = { channel: "moz-firefox", executablePath: "/usr/bin/firefox-esr" };
  const playwright = require(`${process.env.BKO_CACHE}/firefox/node_modules/playwright-core`);
  return playwright.firefox.launch({ ...stock, firefoxUserPrefs, timeout: DEADLINE });
}

/** It reaches only loopback and the hosts that the test has given. */
function chromium() {
  // Playwright's own flags switch the background network off. With these, only the test's own names lead anywhere.
  const own = Object.entries(given.hosts ?? {}).map(([name, address]) => `MAP ${name} ${address}`);
  const rules = [...own, "MAP * ~NOTFOUND", "EXCLUDE 127.0.*"].join(", ");
  const args = [`--host-resolver-rules=${rules}`, "--no-proxy-server", "--disable-gpu"];
  const executablePath = "/usr/bin/chromium-headless-shell";
  return require("playwright-core").chromium.launch({ executablePath, args, timeout: DEADLINE });
}

/** Notes what a server's log says of faults in templates. */
export function checkLog(log) {
  const complaint = /a page prints a value that is not there|cannot render a page/;
  for (const line of log.split("\n").filter((line) => complaint.test(line))) faults.add(line.slice(line.search(complaint)));
}

export class Visitor {
  /** Documents that were loaded. A live update loads none. */
  loads = 0;

  /** One with cookies and a cache of its own. `options` are those of Playwright's contexts, and `others` further origins. */
  static async of(origin, options = {}, others = []) {
    browser ??= await launch();
    const context = await browser.newContext({ viewport: WIDE, reducedMotion: "reduce", ...options });
    context.setDefaultTimeout(DEADLINE);
    context.on("request", (request) => {
      if (![origin, ...others].includes(new URL(request.url()).origin)) faults.add(`another host is asked: ${request.url()}`);
    });
    context.on("response", (answer) => {
      const isAsset = ["script", "stylesheet", "image"].includes(answer.request().resourceType());
      if (isAsset && answer.status() >= 400) faults.add(`${answer.url()} gives ${answer.status()}`);
    });
    return new Visitor(origin, await context.newPage());
  }

  constructor(origin, page) {
    Object.assign(this, { origin, page });
    page.on("domcontentloaded", () => this.loads++);
    page.on("requestfailed", (request) => {
      if (request.isNavigationRequest()) console.error(`${request.url()} did not load: ${request.failure()?.errorText}`);
    });
    page.on("pageerror", (error) => this.#fault(`a script fails: ${error.message}`));
    page.on("dialog", (dialog) => this.#fault(`a dialog opens: ${dialog.message()}`) && dialog.dismiss());
    // The content security policy reports here.
    page.on("console", (message) => {
      const isOfTheNetwork = /^Failed to load resource|^WebSocket connection to .* failed: /.test(message.text());
      if (message.type() === "error" && !isOfTheNetwork) this.#fault(message.text());
    });
    endings.push(async (hasFailed) => {
      if (!hasFailed || page.isClosed()) return;
      console.error(`--- ${page.url()}\n${(await this.texts("main")).join().replace(/\s+/g, " ").slice(0, 1500)}`);
    });
  }

  /** The same person in another tab. */
  async tab() {
    return new Visitor(this.origin, await this.page.context().newPage());
  }

  /** The same person in another browser. */
  async twin(options = {}) {
    return Visitor.of(this.origin, { storageState: await this.page.context().storageState(), ...options });
  }

  leave() {
    return this.page.context().close();
  }

  get address() {
    return new URL(this.page.url());
  }

  #fault(what) {
    return faults.add(`${this.address.pathname}${this.address.search}: ${what}`);
  }

  #url(path) {
    return path.startsWith("http") ? path : `${this.origin}${path.startsWith("/api/") ? "" : "/ui"}${path}`;
  }

  /** Goes to a path below `/ui`, or to an address. Returns the HTML as it was sent. */
  async open(path, status = 200) {
    const answer = await this.page.goto(this.#url(path));
    const html = await answer.text();
    assert.equal(answer.status(), status, `${path} gives ${answer.status()}: ${html.split("<main").at(-1).slice(0, 1500)}`);
    return html;
  }

  /** Opens a page and checks it. Returns its text. */
  async visit(path) {
    await this.open(path);
    await this.check();
    return this.text();
  }

  /** Asks with its cookies, and shows nothing. */
  async fetch(path, options = {}) {
    const answer = await this.page.request.fetch(this.#url(path), { maxRedirects: 0, timeout: DEADLINE, ...options });
    return { status: answer.status(), body: await answer.text() };
  }

  /** The body of what must succeed. */
  async get(path) {
    const { status, body } = await this.fetch(path);
    assert.equal(status, 200, `${path} gives ${status}: ${body.split("<main").at(-1).slice(0, 1500)}`);
    return body;
  }

  text(selector = "main") {
    return this.page.locator(selector).first().innerText();
  }

  texts(selector) {
    return this.page.locator(selector).allInnerTexts();
  }

  /** Waits until an element with this text is there. */
  async sees(text, selector = "main") {
    await eventually(`${selector} shows ${text}`, () => this.page.locator(selector, { hasText: text }).count());
  }

  /** Does what leads to another document, and waits for that. */
  async navigates(act) {
    await Promise.all([this.page.waitForEvent("load"), act()]);
  }

  follow(name, within = "main") {
    return this.navigates(() => this.page.locator(within).getByRole("link", { name, exact: true }).first().click());
  }

  /** Fills fields by their names, and presses a button. */
  async submit(button, fields = {}) {
    for (const [name, value] of Object.entries(fields)) {
      const field = this.page.locator(`main [name="${name}"]:not([type=hidden])`);
      await ((await field.evaluate((it) => it.tagName)) === "SELECT" ? field.selectOption(value) : field.fill(value));
    }
    await this.navigates(() => this.page.locator("main").getByRole("button", { name: button }).first().click());
  }

  /** Notes what is wrong with the page in either theme or width. Firefox cannot be told a theme, and stays light. */
  async check() {
    const { page } = this;
    await page.evaluate(`window.axe || (() => { ${AXE} })(), 0`);
    await this.#look("light", WIDE, {});
    // Only these rules can depend on the theme or the width.
    const runOnly = ["color-contrast", "link-in-text-block", "scrollable-region-focusable"];
    await this.#look("dark", NARROW, { runOnly });
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) this.#fault("it scrolls sideways");
    if (process.env.BKO_SCREENSHOTS) {
      for (const theme of ["light", "dark"]) for (const size of [WIDE, PHONE]) await this.#save(theme, size);
    }
    await this.#show("light", WIDE);
    checked.add(this.address.pathname);
  }

  async #show(colorScheme, size) {
    await Promise.all([this.page.emulateMedia({ colorScheme }), this.page.setViewportSize(size)]);
  }

  async #look(theme, size, rules) {
    await this.#show(theme, size);
    const found = await this.page.evaluate(async (rules) => {
      const { violations } = await window.axe.run({ ...rules, resultTypes: ["violations"], preload: false });
      return violations.map(({ id, nodes: [first] }) => `${id}: ${first.html.slice(0, 200)} ${first.failureSummary}`);
    }, rules);
    for (const violation of found) this.#fault(`in the ${theme} theme, ${violation.replace(/\s+/g, " ")}`);
  }

  async #save(theme, size) {
    await this.#show(theme, size);
    const { width } = size;
    const [status] = await this.texts("#head .state");
    const name = `${this.address.pathname}${this.address.search} ${status ?? ""}`.replace(/\W+/g, "-").slice(1, 120);
    const story = process.argv[1].match(/(\w+)\.js$/)[1];
    const path = `${process.env.BKO_SCREENSHOTS}/${story}/${name}-${theme}-${width}.png`;
    await this.page.screenshot({ path, fullPage: true, caret: "initial", clip: { x: 0, y: 0, width, height: 2400 } });
  }

  /** Notes it if a browser with an empty cache needs more than the budget for a live page. */
  async checkFirstLoad(path) {
    const twin = await this.twin();
    await twin.open(path);
    await twin.page.locator("#stream[data-state=live]").waitFor();
    const sizes = await twin.page.evaluate(() => performance.getEntries().flatMap((it) => it.encodedBodySize || []));
    const bytes = sizes.reduce((sum, size) => sum + size);
    assert.ok(sizes.length > 3, "the page, its style and its scripts were not all counted");
    console.error(`          the first load of ${path} has ${bytes} bytes`);
    if (bytes > FIRST_LOAD) faults.add(`the first load of ${path} has ${bytes} bytes`);
    await twin.leave();
  }
}
