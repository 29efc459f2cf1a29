// The history of one host outlives its daemons and `up`, and neither it nor a viewer holds a build or a daemon.

import assert from "node:assert/strict";
import { readdirSync, statSync, writeFileSync } from "node:fs";

import { BASE, Farm, Held, reaches } from "./kit/host.js";
import { eventually, mentions, tell } from "./kit/story.js";

const HASTY = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0"];

const farm = new Farm();
let owner, key, page;

/** A build whose step prints a word. Returns its page. */
async function build(repo, word) {
  farm.write(repo, { Dockerfile: `${BASE}COPY word /\nRUN cat /word\n`, word: `${word}\n` });
  const build = farm.build(repo, "--builder=buildctl");
  await build.ends();
  return build.page();
}

async function isKept(page, word) {
  await owner.open(page);
  await reaches(owner, "succeeded");
  await owner.sees(word, "#log");
  assert.equal((await owner.texts("[data-kind=step]")).length, 3);
}

const starts = () => farm.said.split("\n").filter((line) => line.includes("starting the daemon") && line.includes(key)).length;

await tell({
  async "open pages keep no daemon warm"() {
    [owner, key] = [await farm.owner(...HASTY), await farm.key("shop")];
    const held = new Held("warm");
    farm.write("shop", { Dockerfile: `${BASE}COPY word /\nRUN cat /word; ${held.step}\n`, word: "marmalade\n" });
    const first = farm.build("shop", "--builder=buildctl");
    await owner.open((page = await first.page()));
    const project = await owner.tab();
    await reaches(owner, "running");
    await project.open(`/projects/${key}`);
    await project.sees("Warm", "#head .state");
    assert.ok(farm.daemon(key));
    await held.release();
    await first.ends();
    await project.sees("Idle", "#head .state");
    await eventually("the daemon has ended", () => !farm.daemon(key));
  },

  async "the history outlives the daemon, and reading it wakes none"() {
    await isKept(page, "marmalade");
    for (const path of ["/", "/projects", `/projects/${key}`, "/builds"]) mentions(await owner.get(path), "acme/shop");
    mentions(await owner.get(`/api/farm/builds/${page.split("/").at(-1)}/log.txt`), "marmalade");
  },

  async "a build whose daemon is killed is lost"() {
    const held = new Held("killed");
    farm.write("blog", { Dockerfile: `${BASE}RUN echo last words; ${held.step}\n` });
    const cut = farm.build("blog", "--builder=buildctl");
    await owner.open(await cut.page());
    await owner.sees("last words", "#log");
    process.kill(farm.daemon(await farm.key("blog")), "SIGKILL");
    await cut.ends("failure");
    await reaches(owner, "lost");
    mentions(await owner.text(), "The BuildKit daemon exited during this build", "last words");
    await owner.check();
    // This daemon was asked for after the pages were read, so a wake by them would have come first.
    assert.equal(starts(), 1, farm.said);
  },

  async "the history and the session outlive up"() {
    await farm.down();
    await farm.up(...HASTY);
    await isKept(page, "marmalade");
    mentions(await owner.get("/builds?status=lost"), "acme/blog");
    assert.equal(starts(), 1, farm.said);
  },

  async "a corrupt store is set aside and refilled, and builds go on"() {
    await farm.down();
    const folder = `${farm.state}/history`;
    const files = readdirSync(folder).filter((name) => name.startsWith("history.db"));
    assert.ok(files.length);
    for (const name of files) writeFileSync(`${folder}/${name}`, Buffer.alloc(statSync(`${folder}/${name}`).size, "junk"));
    await farm.up();
    await isKept(await build("shop", "chutney"), "chutney");
    await owner.open("/builds");
    await eventually("the spool has refilled it", async () => (await owner.texts("tr[data-status=succeeded]")).length === 2);
    mentions(await owner.visit("/"), "A corrupt history was set aside");
    assert.ok(readdirSync(folder).some((name) => name.includes("corrupt")), String(readdirSync(folder)));
  },
});
