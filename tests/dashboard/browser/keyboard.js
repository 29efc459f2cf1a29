// A developer deploys an image, watches the next one fail and rolls back, with nothing but key presses.

import assert from "node:assert/strict";

import { Console, email, kubernetes } from "./kit/console.js";
import { given, lacks, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

const MOST_TABS = 80;

let app, dana;

/** Runs in the page. */
function focused() {
  const element = document.activeElement;
  if (element === document.body) return { name: "", isShown: true };
  const { left, top, width, height } = element.getClientRects()[0] ?? {};
  const [x, y] = [left + Math.min(width / 2, 8), Math.max(top, 0) + Math.min(height / 2, 8)];
  const uppermost = width > 1 && document.elementFromPoint(x, y);
  const { outlineStyle, outlineWidth } = getComputedStyle(element);
  const hasRing = outlineStyle !== "none" && parseFloat(outlineWidth) > 0;
  const name = (element.ariaLabel ?? element.labels?.[0]?.textContent ?? element.textContent).trim();
  return { name, isShown: hasRing && element.contains(uppermost || null), html: element.outerHTML.slice(0, 200) };
}

/** Presses Tab until the focus is on what has this name. It must be seen all the way. */
async function reach(wanted) {
  const passed = [];
  while (passed.length < MOST_TABS) {
    await dana.page.keyboard.press("Tab");
    const { name, isShown, html } = await dana.page.evaluate(focused);
    assert.ok(isShown, `on ${dana.address.pathname}, the focus is not seen on ${html}`);
    if (name === wanted) return;
    passed.push(name.slice(0, 40));
  }
  assert.fail(`Tab never reaches "${wanted}", only ${[...new Set(passed)].join(" | ")}`);
}

const enter = () => dana.navigates(() => dana.page.keyboard.press("Enter"));

async function press(name) {
  await reach(name);
  await enter();
}

/** Tab selects what a field holds, so this replaces it. */
async function type(label, text) {
  await reach(label);
  await dana.page.keyboard.type(text);
}

async function skipToTheContent() {
  await reach("Skip to the content");
  await dana.page.keyboard.press("Enter");
}

async function deploy(tag) {
  await skipToTheContent();
  await press("Deploy");
  await skipToTheContent();
  await type("Image", await app.image(tag));
  await enter();
  mentions(await dana.text(), "What will happen", `:${tag}`);
  await skipToTheContent();
  await press("Deploy");
}

await tell({
  async "sign in"() {
    const console = await Console.start("keyboard");
    app = await console.app("keys");
    await console.add("dana", "developer", "keys");
    dana = await Visitor.of(console.url);
    await dana.open("/");
    await type("Email address", email("dana"));
    await type("Password", given.password);
    await enter();
    await press("keys");
  },

  async deploy() {
    await deploy("2");
    await dana.sees("v2 is live");
    await press("Back to keys");
  },

  async "watch a failure"() {
    await app.kubelet(false);
    await deploy("3");
    const loads = dana.loads;
    await dana.sees("Running", "#stage-rollout");
    await dana.check();
    await app.crash(3);
    await dana.sees("Failed", "#head .state");
    await dana.sees("Failed", "#announcer");
    mentions(await dana.text("#failure"), "v2 is still the live release", "code 3");
    lacks("the advice", await dana.text("#failure"), "bko-install");
    assert.equal(dana.loads, loads, "the page was loaded again");
    await dana.check();
    await app.kubelet(true);
  },

  async "the app runs on, and the next change does not include the failed one"() {
    await press("keys");
    await dana.sees("Running, last change failed", "#head .state");
    mentions(await dana.text("#failure"), "v2 is still the live release", "Try again");
    lacks("the failure", await dana.text("#failure"), "Roll back to v2");
    await press("Try again");
    mentions(await dana.text(".effects"), "is made again", "code 3");
    await dana.check();
    await press("keys");
    await press("Config vars");
    await press("Set a config var");
    lacks("the effects", await dana.text(".effects"), "did not go live");
    await dana.check();
  },

  async "roll back"() {
    await press("keys");
    await press("Releases");
    await press("Roll back to v1");
    mentions(await dana.text(), "What will happen", "From v2 to the content of v1");
    await press("Roll back to v1");
    await dana.sees("v4 is live");
    const releases = "/apis/shpyrd.io/v1alpha1/namespaces/app-keys/releases";
    const release = async (number) => (await kubernetes("GET", `${releases}/keys-v${number}`)).spec;
    const [first, last] = [await release(1), await release(4)];
    assert.ok(first.image);
    assert.deepEqual([last.image, last.actor], [first.image, email("dana")]);
  },
});
