// A new app begins with its repository, has previews, and gets the image of another app.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";

import { App, kubernetes } from "../kit/console.js";
import { eventually, lacks, mentions } from "../kit/story.js";

const TOKEN = "canary-forge-token-of-the-tour";
const NAME = "tour-piped";
const OWN = `/apps/${NAME}`;
const HEAD = "0123456789abcdef".repeat(3).slice(0, 40);
const TITLE = "<b>Add</b> `a cart`";

/** Answers as much of Gitea's API as a connection asks, for one token. */
async function forge() {
  const server = createServer((request, response) => {
    const about = request.url.includes("/hooks") ? [] : { default_branch: "trunk" };
    const status = request.headers.authorization === `Bearer ${TOKEN}` ? 200 : 401;
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(about));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}/acme/shop`;
}

let url;

export default (tour) => ({
  async "a new app begins with its repository"() {
    const { olga, send, visit } = tour();
    url = await forge();
    await send("/apps/-/new", "Create the app", { name: NAME });
    mentions(await olga.text(), "Connect a repository", `/git/${NAME}.git`, `bko-install app deploy -a ${NAME}`);
    await olga.check();
    await visit(`${OWN}/pipeline`, "No repository is connected", "Nothing was promoted yet");
    await olga.follow("Connect a repository");
    await olga.page.locator("[name=deploy]").uncheck();
    await olga.page.locator("summary", { hasText: "Monorepos" }).click();
    await olga.submit("Connect the repository", { url, forge: "gitea", token: "canary-wrong", checks: "unit tests\n\n lint " });
    await olga.sees("token", "[role=alert]");
    lacks("the refused form", await olga.page.content(), "canary");
    await olga.check();
    await olga.submit("Connect the repository", { token: TOKEN });
    assert.deepEqual(await olga.texts("[role=alert]"), []);
    await olga.check();
    await visit(`${OWN}/pipeline`, "acme/shop.git", "trunk", "Previews are off");
    const { connection } = await tour().console.admin(`GET /api/projects/${NAME}/connection`);
    assert.deepEqual(connection.checks, ["unit tests", "lint"]);
  },

  async "its previews"() {
    const { console, olga, send, visit, link, HIDDEN } = tour();
    await send(`${OWN}/previews/settings`, "Save the settings", { max: "3" });
    await send(`${OWN}/previews/set`, "Set config var", { name: "PREVIEW_KEY", value: HIDDEN });
    mentions(await olga.text(), "Up to 3", "PREVIEW_KEY");
    lacks("the pipeline", await olga.page.content(), HIDDEN);
    await send(await link("name=PREVIEW_KEY"), "Unset config var");
    await olga.sees("No config vars are set");

    // The controller may not ask this forge, so it leaves the requests as they are.
    const request = { title: TITLE, author: "mallory", branch: "$(id)<i>", url: `${url}/pulls/7`, head: HEAD, fromFork: true };
    const previews = { repository: `${url}.git`, requests: [{ number: 7, state: "WaitingForApproval", ...request }] };
    await eventually("the request is listed", async () => {
      await kubernetes("PATCH", `/apis/shpyrd.io/v1alpha1/namespaces/app-${NAME}/apps/${NAME}/status`, { status: { previews } });
      return (await olga.get(`${OWN}/pipeline`)).includes("Waiting for approval");
    });
    await visit(`${OWN}/pipeline`, TITLE, "$(id)<i>", "from a fork");
    await visit(`${OWN}/previews/8/approve`, "No such pull request");
    await visit(`${OWN}/previews/7/approve`, TITLE, HEAD);
    await olga.submit("Approve this commit");
    await olga.sees("approved by olga");

    await send(`${OWN}/disconnect`, "Disconnect the repository");
    await olga.sees("No repository is connected");
    assert.equal((await console.admin(`GET /api/projects/${NAME}/previews`)).enabled, false);
  },

  async "data for previews"() {
    const { console, olga, send, visit, link } = tour();
    const [name, own] = ["tour-copied", "/apps/tour-copied"];
    await console.admin("POST /api/projects?wait=true", { name });
    await console.admin(`POST /api/projects/${name}/resources`, { kind: "Postgres", name: "db" });
    const spec = { bindings: [{ kind: "Postgres", name: "db" }] };
    await kubernetes("PATCH", `/apis/shpyrd.io/v1alpha1/namespaces/app-${name}/apps/${name}`, { spec });
    await visit(`${own}/pipeline`, "no previews get a copy");
    await visit(`${own}/previews/data/allow`, "Forks get no data");
    await olga.submit("Allow the copy", { parent: name, scrub: "TRUNCATE mail;\nROLLBACK;" });
    await olga.sees("line 2", "[role=alert]");
    await olga.submit("Allow the copy", { scrub: "TRUNCATE mail;" });
    mentions(await olga.text(), "has no verified backup", "by olga");
    await olga.check();
    await send(await link("/revoke"), "Revoke access");
    await olga.sees("no previews get a copy");
  },

  async "its way to production"() {
    const { console, olga, visit } = tour();
    await console.app("tour-staging");
    await visit(`${OWN}/promote?from=tour-empty`, "has no live release");
    await olga.submit("Review the promotion", { from: "tour-staging" });
    mentions(await olga.text(), "The last deploys of tour-staging", "web is added");
    await olga.check();
    await new App(console, NAME).kubelet(true);
    await olga.submit("Promote v1");
    await olga.sees("v1 is live");
    await visit("/apps/tour-staging/pipeline", NAME, "v1 of tour-staging");
    await olga.follow(`Promote tour-staging to ${NAME}`);
    await olga.sees("Both apps run this image already");
  },
});
