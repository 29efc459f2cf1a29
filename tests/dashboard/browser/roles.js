// Each role signs in, and gets nothing of what it may not see.

import assert from "node:assert/strict";

import { Console } from "./kit/console.js";
import { eventually, given, lacks, mentions, tell } from "./kit/story.js";

const [OWN, OTHER] = ["roles-own", "roles-other"];
const OF_ALL = ["Home", "Apps", "Backup status", "Tokens"];
const OF_THE_PLATFORM = "Home,Apps,Backup status,Overview,Builders,Builds,Packages,Stores,Installation,People,Teams,Tokens".split(",");
const NAVIGATION = {
  reader: OF_ALL,
  user: OF_ALL,
  viewer: OF_ALL,
  developer: OF_ALL,
  admin: OF_ALL,
  "platform-viewer": OF_THE_PLATFORM,
  "platform-admin": [...OF_THE_PLATFORM, "Audit trail", "Backups", "Capacity"],
  owner: [...OF_THE_PLATFORM, "Audit trail", "Backups", "Capacity"],
};
const ROLES = Object.keys(NAVIGATION);
const from = (role) => ROLES.slice(ROLES.indexOf(role));
const changers = (role) => from(role).filter((role) => role !== "platform-viewer");

/** Who gets each address. All others are refused. */
const OPEN_TO = {
  [`/apps/${OWN}`]: from("viewer"),
  [`/apps/${OWN}/logs`]: from("viewer"),
  [`/apps/${OWN}/deploy`]: changers("developer"),
  [`/apps/${OWN}/pipeline`]: from("viewer"),
  [`/apps/${OWN}/connect`]: changers("developer"),
  [`/apps/${OWN}/promote`]: changers("developer"),
  [`/apps/${OWN}/previews/settings`]: changers("admin"),
  [`/apps/${OWN}/settings`]: from("viewer"),
  [`/apps/${OWN}/settings/build`]: changers("developer"),
  [`/apps/${OWN}/env/set`]: changers("developer"),
  [`/apps/${OWN}/quota`]: from("viewer"),
  [`/apps/${OWN}/quota/set`]: from("platform-admin"),
  [`/apps/${OWN}/destroy`]: changers("admin"),
  [`/apps/${OWN}/audit`]: changers("admin"),
  [`/apps/${OTHER}`]: from("platform-viewer"),
  [`/apps/${OTHER}/releases/1`]: from("platform-viewer"),
  "/alerts/DrainFailing": ROLES,
  "/farm": from("platform-viewer"),
  "/capacity": from("platform-admin"),
  "/projects": from("platform-viewer"),
  "/packages": from("platform-viewer"),
  "/people": from("platform-viewer"),
  "/api/farm/overview": from("platform-viewer"),
  "/people/new": from("platform-admin"),
  "/tokens/all": from("platform-admin"),
  "/audit": from("platform-admin"),
};
const STREAM = { headers: { accept: "text/event-stream" } };

const [grants, visitors] = [{}, {}];
let console, app;

const navigation = (visitor) => visitor.texts("nav[aria-label=Main] a");

/** The first event of a page's stream. */
function firstEvent(visitor, path) {
  const listen = (url) =>
    new Promise((resolve) => {
      const source = new EventSource(url);
      for (const name of ["page", "lines", "gone"]) {
        source.addEventListener(name, ({ data }) => resolve({ name, data }, source.close()));
      }
    });
  return visitor.page.evaluate(listen, `/ui${path}`);
}

await tell({
  async "each role signs in, and gets its navigation"() {
    console = await Console.start("roles");
    app = await console.app(OWN);
    await console.app(OTHER);
    for (const role of ROLES) {
      grants[role] = await console.add(role, role, NAVIGATION[role] === OF_ALL && OWN);
      const visitor = (visitors[role] = await console.visitor(role));
      assert.deepEqual(await navigation(visitor), [...NAVIGATION[role], "Account"], role);
      // No stream stays open meanwhile.
      await visitor.open("/tokens");
    }
  },

  async "a guessed address is refused"() {
    for (const [path, allowed] of Object.entries(OPEN_TO)) {
      for (const role of ROLES) {
        const { status } = await visitors[role].fetch(path);
        assert.equal(status, allowed.includes(role) ? 200 : 403, `${role} at ${path} gets ${status}`);
      }
    }
    const { admin } = visitors;
    for (const path of ["/api/farm/builds.csv", "/api/farm/builds.ndjson", "/builds", "/cluster"]) {
      assert.equal((await admin.fetch(path)).status, 403, path);
    }
    for (const path of [`/apps/${OTHER}`, `/apps/${OTHER}/logs`, "/projects"]) {
      const { body } = await admin.fetch(path, STREAM);
      assert.deepEqual(body.match(/^event:.*/gm), ["event: gone"], path);
    }
    await admin.open(`/apps/${OTHER}`, 403);
    await admin.check();
  },

  async "lists, sums, streams and buttons hold only what a role may see"() {
    const { user, viewer, developer, owner } = visitors;
    mentions(await owner.get("/apps?q=roles-"), OWN, OTHER, "2 apps");
    for (const list of [await viewer.get("/apps"), (await firstEvent(viewer, "/apps")).data]) {
      mentions(list, OWN, ">1 app<");
      lacks("the viewer's list", list, OTHER);
    }
    lacks("a search", await viewer.get("/apps?q=other"), OTHER);
    mentions(await user.get("/apps"), OWN);
    lacks("the user's list", await user.get("/apps"), `apps/${OWN}`, OTHER);
    mentions(await developer.get(`/apps/${OWN}`), "/restart", "/scale");
    lacks("the developer's page", await developer.get(`/apps/${OWN}`), "/destroy", "/audit");
    lacks("the viewer's page", await viewer.get(`/apps/${OWN}`), "/deploy", "/restart", "/scale", "/destroy");
  },

  async "a stream ends when its role is taken"() {
    const { viewer } = visitors;
    await viewer.open(`/apps/${OWN}/logs`);
    await eventually("a line is followed", async () => {
      await app.print(["while it may"]);
      return (await viewer.text("#log")).includes("while it may");
    });
    await console.admin(`DELETE ${grants.viewer}`);
    await viewer.sees("This page cannot be shown");
    lacks("the page", await viewer.text(), "while it may");
  },

  async "a family that is off has no pages"() {
    const lean = await Console.start("roles_lean", { parts: { ...given.settings.parts, farm: undefined, delivery: undefined } });
    await lean.add("olga", "owner");
    const olga = await lean.visitor("olga");
    const platform = ["Installation", "People", "Teams", "Tokens", "Audit trail", "Backups", "Capacity"];
    assert.deepEqual(await navigation(olga), ["Home", "Apps", "Backup status", ...platform, "Account"]);
    assert.equal(olga.address.pathname, "/ui/");
    for (const path of ["/farm", "/projects", "/builds", "/packages", "/stores"]) assert.equal((await olga.fetch(path)).status, 404, path);
  },
});
