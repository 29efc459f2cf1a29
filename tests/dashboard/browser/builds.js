// The owner of one host signs in, watches real builds, and sees every page of the farm.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";

import { everyPageWasChecked } from "./kit/coverage.js";
import { crowd } from "./kit/crowd.js";
import { BASE, Farm, Held, reaches, record } from "./kit/host.js";
import { eventually, lacks, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

const [fetching, compiling] = [new Held("fetching"), new Held("compiling")];
const DOCKERFILE = `${BASE}FROM base AS build
RUN echo "fetched $((6 * 7)) packages"; ${fetching.step}
COPY compile.sh /
RUN sh -e /compile.sh
FROM base
COPY --from=build /out /out
`;

const farm = new Farm();
/** No daemon starts while this file is there. */
const gate = `${farm.work}/gate`;
let owner, key, build, waiting, page, failed;

/** The state of each step that the open page shows, by its command. */
async function shown(visitor) {
  const read = (steps) => steps.map((step) => [step.querySelector(".name").textContent, step.dataset.state]);
  const steps = await visitor.page.locator("[data-kind=step]").evaluateAll(read);
  return Object.fromEntries(steps.map(([name, state]) => [command(name), state]));
}

const command = (name) => name.match(/(COPY|RUN) \S+/)?.[0];

/** The same by the client's own stream. */
function streamed({ printed }) {
  const events = printed.split("\n").flatMap((line) => (line.startsWith("{") && JSON.parse(line).vertexes) || []);
  const states = {};
  for (const { name, error, cached, started, completed } of events.filter(({ name }) => command(name))) {
    const state = error ? "failed" : !started ? "skipped" : cached ? "cached" : completed ? "executed" : "running";
    if (state !== "skipped" || !states[command(name)]) states[command(name)] = state;
  }
  return states;
}

async function hasStates(visitor, ...states) {
  await eventually(`the steps are ${states}`, async () => String(Object.values(await shown(visitor))) === String(states));
}

async function agreesWithTheClient(visitor, build, states) {
  const seen = await shown(visitor);
  assert.deepEqual(seen, streamed(build));
  assert.deepEqual(Object.values(seen), states);
}

await tell({
  async "the printed link signs in, once"() {
    mkdirSync(`${farm.work}/bin`);
    const late = `#!/bin/sh\nwhile [ -e ${gate} ]; do sleep 0.1; done\nPATH=${farm.env.PATH} exec buildkitd "$@"\n`;
    writeFileSync(`${farm.work}/bin/buildkitd`, late, { mode: 0o755 });
    farm.env.PATH = `${farm.work}/bin:${farm.env.PATH}`;
    const link = await farm.up("--max-cold-starts=1");
    owner = await Visitor.of(new URL(link).origin);
    mentions(await owner.visit("/builds"), "bko-install dashboard");
    await owner.visit(link);
    await owner.submit("Sign in");
    assert.equal(owner.address.pathname, "/ui/builds");

    const second = await Visitor.of(owner.origin);
    await second.open(link);
    await second.submit("Sign in");
    await second.sees("This link no longer works");
    assert.equal((await second.fetch("/api/farm/overview")).status, 401);
    await second.leave();
  },

  async "empty pages say what to type"() {
    for (const path of ["/projects", "/builds"]) mentions(await owner.get(path), "bko-install build .");
    mentions(await owner.visit("/"), "bko-install build .");
  },

  async "a build queues behind a daemon that starts"() {
    const loads = owner.loads;
    farm.write("blog", { Dockerfile: BASE });
    farm.write("shop", { Dockerfile: DOCKERFILE, "compile.sh": `echo compiled >/out; cat /out; ${compiling.step}` });
    writeFileSync(gate, "");
    const ahead = farm.build("blog", "--builder=buildctl");
    await farm.process.prints(/starting the daemon/);
    build = farm.build("shop", "--progress=rawjson");
    await owner.sees(/acme\/shop.*Queued #1/s, "#queued li");
    await owner.check();
    const [, project] = await build.prints(/watch its daemon start at (http[^\s"]+)["\n]/);
    const link = /id="waiting".*?href="[^"]*(\/builds\/\w+)"/s;
    [, waiting] = await eventually("its project links to it", async () => (await owner.get(project)).match(link));
    mentions(await owner.get(waiting), 'data-status="queued"');
    rmSync(gate);
    await owner.sees("acme/shop", "#running li");
    await ahead.ends();
    assert.equal(owner.loads, loads, "the page was loaded again");
  },

  async "it is watched to its end at the address that it prints"() {
    await owner.open((page = await build.page()));
    assert.ok(page.endsWith(waiting), `${page} has waited at ${waiting}`);
    const loads = owner.loads;
    await hasStates(owner, "executed", "running", "waiting", "waiting", "waiting");
    await owner.sees("fetched 42 packages", "#log");
    await owner.check();
    await owner.checkFirstLoad(page);
    lacks("the log", await owner.text("#log"), "compiled");
    await fetching.release();
    await hasStates(owner, "executed", "executed", "executed", "running", "waiting");
    await owner.sees("compiled", "#log");
    await compiling.release();
    await build.ends();
    await reaches(owner, "succeeded");
    await agreesWithTheClient(owner, build, Array(5).fill("executed"));
    assert.deepEqual(await owner.texts("#log > div > span"), ["fetched 42 packages", "compiled"]);
    assert.equal(owner.loads, loads, "the page was loaded again");
  },

  async "the next build shows its hits and what they saved"() {
    const again = farm.build("shop", "--progress=rawjson");
    await owner.open(await again.page());
    await again.ends();
    await reaches(owner, "succeeded");
    await agreesWithTheClient(owner, again, Array(5).fill("cached"));
    assert.match(await owner.text(".tiles"), /Cache hit\s+100%.*Time saved\s+[-−]?\d.*100% coverage/s);
    const [cold, warm] = [await record(owner, page), await record(owner, await again.page())];
    // The steps are one chain. A starved machine may wait longer for the route than they took.
    const [saved, executed] = [warm.row.savedMs + warm.row.waitedMs, cold.summary.insight.executedMs];
    assert.ok(executed > 0 && Math.abs(saved - executed) <= 5, `${saved} ms are saved of ${executed}`);
    await owner.check();
  },

  async "a build that fails shows first its error, with the line of the Dockerfile"() {
    farm.write("shop", { "compile.sh": "echo main.c lacks a semicolon; exit 3" });
    const failing = farm.build("shop", "--progress=rawjson");
    await owner.open((failed = await failing.page()));
    await failing.ends("failure");
    await reaches(owner, "failed");
    await agreesWithTheClient(owner, failing, ["cached", "cached", "executed", "failed", "skipped"]);
    mentions(await owner.text("#state > :first-child"), "Dockerfile:6", "exit code: 3", "main.c lacks a semicolon");
    assert.deepEqual(await owner.texts("#error mark"), ["RUN sh -e /compile.sh"]);
    await owner.check();
  },

  async "every other page is sound"() {
    key = await farm.key("shop");
    mentions(await owner.visit("/"), "acme/shop", "acme/blog");
    await owner.checkFirstLoad("/");
    mentions(await owner.visit("/projects"), "acme/shop", "acme/blog");
    mentions(await owner.visit(`/projects/${key}`), "Most missed steps", "RUN sh -e /compile.sh");
    lacks("the project's page", await owner.text(), "rootless", "--target=default");
    mentions(await owner.visit(`/projects/${key}/log`), "running server on");
    mentions(await owner.visit(`/projects/${key}/stop`), "What will happen");
    mentions(await owner.visit(`${failed}/erase`), "What will happen");
    mentions(await owner.visit("/builds"), "Failed", "Succeeded");
    mentions(await owner.visit("/cluster"), farm.state);
    await owner.open("/builds/nothing", 404);
    everyPageWasChecked({ ofTheFarm: true });
  },

  async "without script all works, and search and order are in the address"() {
    const plain = await owner.twin({ javaScriptEnabled: false });
    await plain.open(failed);
    mentions(await plain.text("#error"), "Dockerfile:6");
    mentions(await plain.text("#log"), "main.c lacks a semicolon");
    await plain.open("/projects?sort=repo");
    assert.deepEqual(await plain.texts("tbody th"), ["acme/blog", "acme/shop"]);
    await plain.follow("Builder", "thead");
    assert.deepEqual(await plain.texts("tbody th"), ["acme/shop", "acme/blog"]);
    await plain.submit("Apply", { q: "blog" });
    assert.deepEqual(await plain.texts("tbody th"), ["acme/blog"]);
    assert.deepEqual(["q", "sort"].map((name) => plain.address.searchParams.get(name)), ["blog", "-repo"]);
    await plain.navigates(() => plain.page.getByRole("button", { name: "Dark theme" }).click());
    mentions(await plain.open("/builds?status=failed"), 'data-theme="dark"');
    assert.equal((await plain.texts("tbody tr")).length, 1);

    await plain.open(`/projects/${await farm.key("blog")}/remove`);
    await plain.submit("Remove the builder", { because: "it has moved" });
    await plain.sees("Done");
    await farm.process.prints(/it has moved/);
    await plain.leave();
  },

  async "a wrong host and a foreign origin are refused"() {
    assert.equal((await owner.fetch("/", { headers: { host: "rebound.test" } })).status, 403);
    const path = `/projects/${key}/prewarm`;
    await owner.open(`/projects/${key}/remove`);
    const form = { "form-token": await owner.page.locator("main [name=form-token]").inputValue(), because: "a test" };
    const post = async (origin, form) => (await owner.fetch(path, { method: "POST", form, headers: { origin } })).status;
    assert.equal(await post("http://127.0.0.1:1", form), 403);
    assert.equal(await post(owner.origin, { ...form, "form-token": "guessed" }), 403);
    assert.equal(await post(owner.origin, form), 200);
  },

  async "two identical builds share a step, and of 50 viewers one that never reads holds up no other"() {
    const held = new Held("shared");
    farm.write("twins", { Dockerfile: `${BASE}RUN seq 100; ${held.step}; echo "ended at $((6 * 7))"\n` });
    const list = `/api/farm/builds?project=${await farm.key("twins")}`;
    // Routes that overlap lead to both builds, so these are found in the list.
    const ids = async () => JSON.parse(await owner.get(list)).rows.map(({ id }) => id);
    const run = async (id) => (await record(owner, id)).timeline.stages[0].rows[1].state;
    const states = async () => String((await Promise.all((await ids()).map(run))).sort());
    const builds = [];
    for (const wanted of ["running", "running,running"]) {
      builds.push(farm.build("twins", "--builder=buildctl"));
      await eventually(`the step is ${wanted}`, async () => (await states()) === wanted);
    }
    const viewers = await crowd(owner, `/builds/${(await ids()).at(-1)}`, 50);
    await viewers.see('data-status="running"');
    await held.release();
    for (const build of builds) await build.ends();
    await viewers.see('data-status="succeeded"', "ended at 42");
    await eventually("one has run it for both", async () => (await states()) === "executed,shared");
    viewers.leave();
  },

  async "a changed mounted file, heredoc or argument is named as the cause of a miss"() {
    const Dockerfile = (word) => `${BASE}RUN --mount=source=list.txt,target=/list.txt cat /list.txt
ARG COMMIT_SHA
RUN <<EOT
echo first
echo ${word}
EOT
`;
    for (const [files, commit, causes] of [
      [{ Dockerfile: Dockerfile("second"), "list.txt": "a" }, 1, "FirstBuild FirstBuild FirstBuild"],
      [{ Dockerfile: Dockerfile("third") }, 1, "NewStep:heredoc"],
      [{}, 2, "Variable:COMMIT_SHA"],
      [{ "list.txt": "bb" }, 3, "Content Input:[base 2/3] RUN"],
    ]) {
      farm.write("causes", files);
      const build = farm.build("causes", `--build-arg=COMMIT_SHA=${commit}`);
      await build.ends();
      await owner.open(await build.page());
      await reaches(owner, "succeeded");
      const { timeline } = await record(owner, await build.page());
      const missed = timeline.stages.flatMap(({ rows }) => rows).filter(({ miss }) => miss);
      assert.equal(missed.map(({ miss, missedInput }) => (missedInput ? `${miss}:${missedInput}` : miss)).join(" "), causes);
      mentions(await owner.text("#steps"), ...missed.map(({ why }) => why));
    }
  },

  async "a first bake that fails shows its error, names its targets and loses no time"() {
    const target = (command) => ({ context: "baked", "dockerfile-inline": `${BASE}RUN ${command}` });
    const targets = { good: target("echo good"), bad: target("sleep 3; echo no luck; exit 7") };
    farm.write("baked", { "bake.json": JSON.stringify({ target: targets }) });
    const bake = farm.run("bake", "--repo=github.com/acme/baked", "--file=baked/bake.json", "good", "bad");
    await bake.ends("failure");
    const [, address] = await bake.prints(/watch this build at (http\S+)\n/);
    const builds = await eventually("both have ended", async () => {
      const { builds } = JSON.parse(await owner.get(`/api/farm/builds/${address.split("/").at(-1)}`));
      return builds.length === 2 && builds.every(({ status }) => status !== "running") && builds;
    });
    assert.equal(builds.filter(({ waitedMs }) => waitedMs !== null).length, 1);
    for (const { id, savedMs } of builds) {
      const { misses } = (await record(owner, id)).summary.insight;
      assert.ok(savedMs >= 0 && misses.every(({ reason }) => reason === "FirstBuild"), JSON.stringify([savedMs, misses]));
    }
    mentions(await owner.visit(address), "1 of the 2 builds over this route failed");
    mentions(await owner.text("#state > :first-child"), "exit code: 7", "no luck");
    mentions(String(await owner.texts("tbody th")), "RUN echo good", "RUN sleep 3");
  },

  async "a secret in the output is warned of, and its log is erased by the verb or on the page"() {
    const secret = "correct-horse-battery";
    const step = 'RUN --mount=type=secret,id=token,env=TOKEN echo "refused: $TOKEN"; exit 1';
    farm.write("leaky", { Dockerfile: `${BASE}${step}\n` });
    const leaky = await farm.key("leaky");
    const kept = () => readdirSync(`${farm.state}/caches/${leaky}`, { recursive: true });
    const byTheVerb = async (address) => {
      await farm.run("stop", leaky).ends();
      await farm.run("erase-log", address, "--reason=100% a token & more").ends();
      await farm.process.prints(/100% a token & more/);
    };
    const onThePage = async () => {
      await owner.follow("Erase the log");
      await owner.submit("Erase the log", { because: "it shows a token" });
      await owner.sees("Done");
    };
    for (const [progress, erase] of [["plain", onThePage], ["rawjson", byTheVerb]]) {
      const build = farm.build("leaky", `--secret=token=${secret}`, `--progress=${progress}`);
      await build.ends("failure");
      const address = await build.page();
      mentions(build.printed, "the secret `token` appears in the output", `erase-log ${address}`);
      await owner.open(address);
      await reaches(owner, "failed");
      await owner.sees(secret, "#last-output");
      const isSpooled = () => kept().some((file) => /\.bko-history\..*\.log$/.test(file));
      assert.ok(isSpooled());
      await erase(address);
      const text = await owner.visit(address);
      mentions(text, "An administrator has erased this log", "exit code: 1");
      lacks("the build", text + JSON.stringify(await record(owner, address)), secret);
      await eventually("the spool has lost it", () => !isSpooled());
      await eventually("BuildKit has lost it", () => spawnSync("grep", ["-rqF", secret, farm.state]).status === 1);
    }
  },

  async "signing out ends the session"() {
    const twin = await owner.twin();
    await owner.follow("Sign out", "#menu");
    await owner.submit("Sign out");
    assert.equal((await twin.fetch("/api/farm/overview")).status, 401);
  },
});
