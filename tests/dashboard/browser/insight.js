// On a whole node, without a browser: builds reach the dashboard through the companion and insight, and need neither.

import assert from "node:assert/strict";
import { get as https } from "node:https";

import { eventually, given, lacks, mentions, start, tell } from "./kit/story.js";

const INSIGHT = "statefulset/buildkit-operator-insight";
const FEED_PORT = 9371;
const BUILD = `cd ..; bko-install credentials --format env >insight.env; . ./insight.env
  bko-install build examples/hello --gateway-ip "$0" --repo github.com/acme/tool --builder buildctl --progress plain`;

const SIGNED_IN = `unset KUBECONFIG; export SHPYRD_URL=https://shpyrd.apps.example.com SHPYRD_CA_FILE=~/roots.pem
  SHPYRD_TOKEN=$(cat ~/admin-token) bko-install "$@"`;

let origin, cookie, deployed, earlier, key;

const kubectl = (namespace, words) => start("kubectl", ["--namespace", namespace, ...words.split(" ")]);
const object = async (namespace, name) => JSON.parse(await kubectl(namespace, `get ${name} --output=json`).ends());

async function get(path) {
  const answer = await fetch(origin + path, { headers: { cookie }, redirect: "manual" });
  const text = await answer.text();
  assert.equal(answer.status, 200, `${path} gives ${answer.status}: ${text.split("<main").at(-1).slice(0, 1000)}`);
  return text;
}

const ofTheTool = async () => JSON.parse(await get("/api/farm/builds?q=acme/tool&status=succeeded")).rows;

/** The options of a TLS client that presents the certificate of a Secret. */
async function identity(namespace, secret) {
  const { data } = await object(namespace, `secret/${secret}`);
  const [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map((name) => Buffer.from(data[name], "base64"));
  return { ca, cert, key };
}

/** What the feed of a daemon says to a client. No network policy holds back the node itself. */
async function feed(key, client) {
  const host = (await object(given.builds, `pod/buildkitd-${key}-0`)).status.podIP;
  const options = { ...client, host, port: FEED_PORT, path: "/v1/offers", servername: `buildkitd-${key}.${given.builds}.svc` };
  return new Promise((resolve) => {
    https(options, (answer) => resolve(answer.destroy().statusCode)).on("error", (error) => resolve(error.message));
  });
}

await tell({
  async "cluster dashboard gives a link"() {
    const [link] = await start("bko-install", ["cluster", "dashboard", "--port=0"]).prints(/http:\S+#\S+(?=\n)/);
    origin = new URL(link).origin;
    const body = new URLSearchParams({ code: link });
    const answer = await fetch(`${origin}/auth/link`, { method: "POST", headers: { origin }, body, redirect: "manual" });
    assert.equal(answer.status, 303, await answer.text());
    [cookie] = answer.headers.get("set-cookie").split(";");
  },

  async "the build of a deploy is in the history, with its steps and its log"() {
    // The newest, since the page of a project shows only its latest builds.
    const { id } = await eventually("a build of hello is listed", async () => {
      for (const row of JSON.parse(await get("/api/farm/builds?status=succeeded")).rows) {
        if ((await get(`/ui/builds/${row.id}`)).includes("COPY message.txt")) return row;
      }
    });
    const { build } = JSON.parse(await get(`/api/farm/builds/${id}`));
    assert.ok(build.row.steps > 1 && build.row.stepsDone === build.row.steps, JSON.stringify(build.row));
    mentions(await get(`/ui/projects/${build.row.key}`), id);
    lacks("the overview", await get("/ui/farm"), "The build history is unavailable");
  },

  async "the build of a deploy is found by its deployer and its commit, and counts its steps as the app does"() {
    const { rows } = JSON.parse(await get("/api/farm/builds?status=succeeded"));
    deployed = rows.find((row) => row.deploy?.app === "hello" && row.commit && row.steps > 1);
    assert.ok(deployed?.deploy.by, JSON.stringify(rows));
    const { number, by } = deployed.deploy;
    const filter = new URLSearchParams({ who: by, commit: deployed.commit.slice(0, 7) });
    mentions(await get(`/ui/builds?${filter}`), deployed.id, `build ${number}`);
    const { status } = await object("app-hello", `builds.shpyrd.io/hello-b${number}`);
    assert.equal(status.totalSteps, deployed.steps);
  },

  async "erasing its log erases the app's copy"() {
    const { number } = deployed.deploy;
    const copy = `The log of build ${number} of the app hello`;
    mentions(await get(`/ui/builds/${deployed.id}/erase`), `${copy} is deleted too`);
    const erase = start("bash", ["-ec", SIGNED_IN, "bash", "erase-log", deployed.id, "--reason=it shows a token"]);
    await erase.ends();
    mentions(erase.printed, `${copy} is erased too`);
    const log = start("bko-install", ["app", "logs", "--build", String(number), "--app", "hello"]);
    await log.ends("failure");
    mentions(log.printed, "has erased the log");
    mentions(await get(`/ui/apps/hello/builds/${number}`), "has erased the log");
    assert.deepEqual((await object("app-hello", `jobs,pods --selector=shpyrd.io/build=${number}`)).items, []);
  },

  async "without insight a build goes on, and the pages say what they lack"() {
    earlier = (await ofTheTool()).length;
    await kubectl(given.operator, `scale ${INSIGHT} --replicas=0`).ends();
    try {
      await eventually("the pages say so", async () => (await get("/ui/farm")).includes("The build history is unavailable"));
      const { spec } = await object(given.operator, "service/buildkit-operator-gateway");
      const build = start("bash", ["-ec", `${BUILD} --no-cache`, spec.clusterIP]);
      await build.ends();
      mentions(build.printed, "watch this build at https://");
      mentions(await get("/ui/projects"), "The build history is unavailable", "acme/tool");
    } finally {
      await kubectl(given.operator, `scale ${INSIGHT} --replicas=1`).ends();
    }
  },

  async "insight collects that build when it is back"() {
    const { id } = await eventually("the build is listed", async () => {
      const rows = await ofTheTool();
      return rows.length > earlier && rows[0];
    });
    const { build } = JSON.parse(await get(`/api/farm/builds/${id}`));
    assert.ok(build.summary.logLines > 0, JSON.stringify(build.summary));
    assert.equal(JSON.parse(await get(`/api/farm/builds/${id}/log`)).lines.length, build.summary.logLines);
    key = build.row.key;
  },

  async "usage has these builds and the cache's own size, by the kubeconfig and signed in"() {
    const words = ["usage", "--repo", "https://github.com/acme/tool.git"];
    const forwarded = (format) => start("bko-install", [...words, format]).ends();
    const signedIn = (format) => start("bash", ["-ec", SIGNED_IN, "bash", ...words, format]).ends();
    await eventually("usage has the size that the companion has measured", async () => {
      const { items } = await object(given.builds, "buildprojects");
      const sizes = items.filter(({ spec }) => spec.repo === "github.com/acme/tool").map(({ status }) => status.cacheBytes ?? 0);
      const { cacheBytes } = JSON.parse(await get("/api/farm/usage?repo=github.com/acme/tool")).rows.at(-1);
      assert.equal(cacheBytes, sizes.reduce((total, bytes) => total + bytes, 0));
      return cacheBytes > 0;
    });
    for (const usage of [forwarded, signedIn]) {
      const { rows } = JSON.parse(await usage("--json"));
      assert.deepEqual([...new Set(rows.map((row) => row.repo))], ["github.com/acme/tool"]);
      // A month may end during the test, so the figures are summed over the rows.
      const sum = (field) => rows.reduce((total, row) => total + row[field], 0);
      assert.ok(sum("builds") > earlier && sum("buildMs") > 0 && sum("cacheBytes") > 0, JSON.stringify(rows));
    }
    mentions(await signedIn("--csv"), "month,repo,", ',"github.com/acme/tool",');
  },

  async "the feed answers insight, and refuses a CI client"() {
    assert.equal(await feed(key, await identity(given.operator, "buildkit-operator-insight-tls")), 200);
    const refusal = await feed(key, await identity(given.builds, "buildkit-client-certs"));
    assert.match(String(refusal), /^403$|alert|hang up|ECONNRESET|EPIPE/);
  },
});
