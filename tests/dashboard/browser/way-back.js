// A Compose service with a volume gets a broken image. The review warns beforehand, and the offered way back works.

import assert from "node:assert/strict";

import { App, Console, kubernetes } from "./kit/console.js";
import { eventually, lacks, mentions, tell } from "./kit/story.js";

const NAME = "way-back";
const APP = `/apps/${NAME}`;
const WARNING = "does not return by itself";

let app, dana, good, broken, firstDigest, firstChange, failedChange;

async function review(image) {
  const compose = `services:\n  api: ${JSON.stringify({ image, volumes: ["data:/data"] })}\nvolumes:\n  data: {}\n`;
  await dana.open(`${APP}/compose`);
  await dana.submit("Review the deploy", { compose });
  return dana.text();
}

/** The image of the service's only pod. */
async function running() {
  const { items } = await kubernetes("GET", `/api/v1/namespaces/${app.namespace}/pods?labelSelector=shpyrd.io/process=api`);
  return items.length === 1 && items[0].spec.containers[0].image;
}

await tell({
  async "the first deploy needs no warning"() {
    const console = await Console.start("wayback");
    app = new App(console, NAME);
    await app.kubelet(true);
    await console.admin("POST /api/projects?wait=true", { name: NAME });
    await console.add("dana", "developer", NAME);
    dana = await console.visitor("dana");
    [good, broken] = [await app.image("1"), await app.image("broken")];
    lacks("the first review", await review(good), WARNING);
    await dana.submit("Deploy");
    await dana.sees("v1 is live");
    firstChange = dana.page.url();
    firstDigest = await eventually("the service runs", running);
  },

  async "the review of another image warns"() {
    mentions(await review(broken), WARNING, broken, "even if the rollout fails");
    await dana.check();
  },

  async "the rollout fails, and the pages show what runs"() {
    await app.kubelet(false);
    await dana.submit("Deploy");
    failedChange = dana.page.url();
    await eventually("the broken image starts", async () => ![false, firstDigest].includes(await running()));
    const terminated = { exitCode: 3, finishedAt: new Date(Date.now() + 1000).toISOString().replace(/\.\d+/, "") };
    const crash = { state: { waiting: { reason: "CrashLoopBackOff" } }, lastState: { terminated }, restartCount: 9 };
    await app.play("shpyrd.io/process=api", "Running", crash);
    await dana.sees("The change failed");
    await dana.sees(`still runs ${broken}`);
    mentions(await dana.text("#failure"), "api keeps crashing");
    await dana.check();

    await dana.visit(APP);
    await dana.sees(broken, "[aria-label='Process types']");
    await dana.sees("Roll back with the older images", "#failure a");
    await dana.sees("v2", "#exits");
    await dana.sees("v2", "[aria-label='Instances']");
    lacks("the crashes", await dana.text("#exits"), "v1");
  },

  async "a plain rollback says that it keeps the image"() {
    mentions(await dana.visit(`${APP}/rollback?release=1`), `keeps ${broken} of v2`, "Return the older images too");
  },

  async "the offered way back works"() {
    await dana.open(APP);
    await dana.follow("Return to the images of v1");
    mentions(await dana.text(), `returns to ${good} of v1`, "may not be able to read", "Exact image of api");
    lacks("the review", await dana.text(), "pinnedImage");
    await dana.check();
    await dana.submit("Roll back to v1");
    await eventually("the first image returns", async () => (await running()) === firstDigest);
    await app.kubelet(true);
    await dana.sees("v3 is live");
    assert.equal(await running(), firstDigest);
    lacks("the overview", await dana.visit(APP), "still runs");
    mentions((await dana.texts("[aria-label='Recent releases'] tbody tr"))[0], "Rollback to v1", "processes");
  },

  async "the earlier changes keep their results"() {
    await dana.open(firstChange);
    await dana.sees("Succeeded", "#head .state");
    await dana.sees("v1 went live");
    await dana.open(failedChange);
    await dana.sees("Failed", "#head .state");
    await dana.check();
  },

  async "a failed deploy can be tried again after a config var has gone live"() {
    const other = await app.console.app("way-retry");
    const api = `/api/projects/${other.name}`;
    await app.console.add("erin", "developer", other.name);
    const erin = await app.console.visitor("erin");
    await other.kubelet(false);
    await app.console.admin(`POST ${api}/deploy`, { image: await other.image("2") });
    await other.crash(2);
    await eventually("the deploy has failed", async () => (await app.console.admin(`GET ${api}/overview`)).failedChange);
    await other.kubelet(true);
    await erin.open(`/apps/${other.name}/config/set`);
    await erin.submit("Set config var", { name: "KEY", value: "new" });
    await erin.sees("v3 is live");
    await erin.open(`/apps/${other.name}`);
    await erin.sees("the live release does not include it");
    await erin.check();
    await erin.follow("Try again");
    mentions(await erin.text(), "is made again");
  },
});
