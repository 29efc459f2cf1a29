// An owner sees every page of the console with real objects, and uses its forms.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";

import { Console, email } from "./kit/console.js";
import { everyPageWasChecked } from "./kit/coverage.js";
import { ask, eventually, given, lacks, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";
import account from "./pages/account.js";
import data from "./pages/data.js";
import forms from "./pages/forms.js";
import home from "./pages/home.js";
import long from "./pages/long.js";
import owner from "./pages/owner.js";
import pipeline from "./pages/pipeline.js";
import projects from "./pages/projects.js";
import rehearsals from "./pages/rehearsals.js";
import restorePoint from "./pages/restore-point.js";
import settings from "./pages/settings.js";
import sources from "./pages/sources.js";
import stacks from "./pages/stacks.js";
import terminal from "./pages/terminal.js";
import twoFactor from "./pages/two-factor.js";

const APP = "/apps/tour";
const HIDDEN = "canary-config-var-of-the-tour";

let console, app, olga;

/** Checks a page, which must have these words. */
async function visit(path, ...words) {
  mentions(await olga.visit(path), ...words);
}

/** Checks a page with a form, and sends that. */
async function send(path, button, fields) {
  await olga.visit(path);
  await olga.submit(button, fields);
  assert.deepEqual(await olga.texts("[role=alert]"), [], path);
}

/** The address of the first link of the open page that ends so. */
async function link(end) {
  return olga.page.locator(`main a[href$="${end}"]`).first().evaluate((link) => link.href);
}

/** What the steps in `pages/` get, once the owner has made the app. */
const tour = () => ({ console, app, olga, APP, HIDDEN, visit, send, link });

await tell({
  async "sign in"() {
    console = await Console.start("tour");
    await console.add("olga", "owner");
    olga = await Visitor.of(console.url);
    await send("/", "Sign in", { email: email("olga"), password: given.password });
  },

  async "make and change an app"() {
    app = await console.app("tour");
    await send("/apps/-/new", "Create the app", { name: "tour-empty" });
    await visit("/apps/tour-empty", "bko-install app deploy -a tour-empty");
    await send(`${APP}/config/set`, "Set config var", { name: "API_KEY", value: HIDDEN });
    await olga.sees("v2 is live");
    await olga.check();
    await send(`${APP}/scale?process=web`, "Review", { count: "2" });
    await olga.submit("Scale to 2");
    await olga.sees("The instances are ready");
    await send(`${APP}/members/add`, "Add the member", { who: email("grace"), role: "developer" });
    await olga.check();
    await visit(await link("/remove"), email("grace"));
  },

  async "the pages of an app"() {
    await visit("/apps?q=tour", "tour-empty", "2 apps");
    assert.equal((await olga.texts("[aria-label=Apps] tbody time")).length, 1, "the last deploy of the one that runs");
    await visit(APP, "Running", "v2", "web.2");
    await olga.checkFirstLoad(APP);
    await visit(`${APP}/releases`, "v1", "v2");
    await visit(`${APP}/releases/2`, "API_KEY");
    assert.match(await olga.text(".brand"), /^bko\s+\d+\.\d+\.\d+$/);
    await visit(`${APP}/releases/2/restore`, "no restore point");
    await visit(`${APP}/config`, "API_KEY");
    await visit(`${APP}/audit`, email("olga"));
    await visit(`${APP}/deploy`, "Image");
    await visit(`${APP}/retry`, "Nothing to try again");
    const confirmations = [
      ...["restart", "rollback?release=1", "destroy", "maintenance?enabled=true", "access/authenticated"],
      ...["config/unset?name=API_KEY", "deploy/confirm?image=r.example/tour:2"],
    ];
    for (const path of confirmations) await visit(`${APP}/${path}`, "What will happen");
    for (const path of ["", "/config", "/releases/2", "/audit", "/rollback?release=1"]) {
      lacks(path, await olga.get(APP + path), HIDDEN);
    }
  },

  ...restorePoint(tour),

  async "a flood of lines leaves a window"() {
    await visit(APP);
    const [instance] = await olga.texts("a[href*='logs?of=web%2F']");
    await visit(`${APP}/logs?of=web`, "the played instance has started");
    assert.ok((await olga.texts("#log b")).includes(instance), `the log does not name ${instance}`);
    await olga.submit("Apply", { of: instance });
    await eventually("the log is followed", async () => {
      await app.print(["<b>first</b>"]);
      return (await olga.text("#log")).includes("<b>first</b>");
    });
    const length = given.isSoak ? 100_000 : 6000;
    await app.print(Array.from({ length }, (_, index) => `line ${index + 1}`));
    await olga.sees(`line ${length}`, "#log > :last-child");
    const shown = await olga.page.locator("#log > *").count();
    assert.ok(shown > 100 && shown <= 2000, `${shown} lines are shown`);
  },

  async "a build of an app"() {
    const archive = "The source store does not look into it.";
    const sha256 = createHash("sha256").update(JSON.stringify(archive)).digest("hex");
    await console.admin(`PUT /api/sources/tour/${sha256}`, archive);
    await console.admin("POST /api/projects/tour/deploy", { blob: { sha256 } });
    await eventually("the build's pod runs", async () => (await olga.get(`${APP}/builds/1`)).includes("played instance"));
    await visit(`${APP}/cancel`, "What will happen", "its release continues");
    await visit(`${APP}/builds/1`, "played instance", "Watch the build steps");
    const message = JSON.stringify({ failure: { reason: "BuildFailed", cause: "exit code 2", step: "RUN make", line: 7 } });
    await app.play("job-name=tour-b1", "Failed", { state: { terminated: { exitCode: 1, message } } });
    await olga.sees("Failed", "#head .state");
    await visit(`${APP}/builds`, "Failed");
    await eventually("the deploy has failed", async () => (await olga.get(`${APP}/retry`)).includes("What will happen"));
    await visit(`${APP}/retry`, "What will happen", "is made again");
  },

  async "a time range without a log store"() {
    await visit(`${APP}/logs?since=2h`, "no log store", "apps.logs.enabled=true");
    await visit(`${APP}/logs?since=noon`, "is not a valid time");
  },

  async "metrics that are switched off"() {
    for (const path of [`${APP}/metrics`, "/capacity"]) await visit(path, "Metrics are disabled", "prometheus.enabled=true");
  },

  async "a drain"() {
    await visit(`${APP}/drains`, "No drains yet", "apps.drains.enabled=true");
    await visit(`${APP}/drains/add`, "What will happen");
    await console.admin("POST /api/projects/tour/drains", { url: "https://logs.tour.test/in" });
    await visit(`${APP}/drains`, "logs-tour-test", "Pending");
    await visit(await link("/remove"), "What will happen", "logs-tour-test");
  },

  async "a domain"() {
    await visit(`${APP}/domains/add`, "What will happen");
    await console.admin("POST /api/projects/tour/domains", { hosts: ["www.tour.test"] });
    await visit(`${APP}/domains`, "www.tour.test");
    await visit(await link("/remove"), "What will happen", "www.tour.test");
  },

  async "the resources of an app"() {
    const all = "/apps/tour-empty/resources";
    const db = `${all}/Postgres/db`;
    await visit(all, "No resources yet");
    await send(`${all}/new?kind=Redis`, "Create the Redis add-on", { name: "cache" });
    await olga.sees("Redis cache");
    const url = `postgres://app:${HIDDEN}@db.example/tour`;
    await console.admin("POST /api/projects/tour-empty/resources", { kind: "Postgres", name: "db", url });
    await send(`${db}/attach`, "Attach the add-on", { prefix: "SHOP" });
    await visit(db, "SHOP_URL", "Backups");
    lacks(db, await olga.get(db), HIDDEN);
    for (const step of ["backup", "restore", "detach"]) await visit(`${db}/${step}`, "What will happen");
    await send(`${all}/Redis/cache/delete`, "Delete cache", { name: "cache" });
  },

  ...terminal(tour),
  ...sources(tour),
  ...projects(tour),
  ...account(tour),
  ...twoFactor(),
  ...forms(tour),
  ...settings(tour),
  ...long(tour),
  ...home(tour),
  ...pipeline(tour),
  ...data(tour),
  ...rehearsals(tour),
  ...stacks(tour),
  ...owner(tour),

  async "people, teams, tokens and the audit trail"() {
    await send("/people/new", "Add the person", { email: email("linus"), name: "<i>Linus</i>" });
    const person = olga.page.url();
    await send(`${person}/role`, "Set the role", { role: "platform-viewer" });
    await olga.open(`${person}/project-role`);
    for (const name of ["project", "role"]) assert.equal(await olga.page.locator(`main [name=${name}]`).inputValue(), "");
    await olga.submit("Grant the role", { role: "developer" });
    await olga.sees("Choose a project.", "[role=alert]");
    await send(`${person}/project-role`, "Grant the role", { project: "tour-empty", role: "developer" });
    await visit(person, "<i>Linus</i>", "tour-empty");
    for (const path of [await link("/revoke"), `${person}/edit`, `${person}/remove`]) await visit(path, "What will happen");
    const password = "a password for Linus";
    await send(`${person}/password`, "Set the password", { password, again: password });
    await olga.sees("The new password is set");
    await visit("/audit?action=changePerson", "changed password");
    await send(`${person}/disable`, "Disable");
    await visit(`${person}/enable`, "What will happen");
    await visit("/people", email("linus"), "Disabled");

    await send("/teams/_new", "Add the team", { name: "crew" });
    await send("/teams/crew/members", "Add the members", { members: email("linus") });
    await send("/teams/crew/role", "Set the role", { role: "platform-viewer" });
    await visit("/teams/crew/project-role", "What will happen");
    await visit("/teams/crew", email("linus"));
    const below = ["edit", "remove", `members/${email("linus")}/remove`].map((path) => `/teams/crew/${path}`);
    for (const path of [await link("/revoke"), ...below]) await visit(path, "What will happen");
    await visit("/teams", "crew");

    await send("/tokens/new", "Create the token", { name: "laptop" });
    await olga.check();
    await visit("/tokens/all", "laptop");
    await visit("/tokens", "laptop", "No limit");
    await visit(await link("/revoke"), "What will happen");
    await visit("/audit?action=createToken", "name laptop", "Accepted");
    await visit("/audit/verify");
  },

  async "search, order and paging are in the address"() {
    for (let n = 100; n < 205; n++) await console.admin("POST /api/teams", { name: `many-${n}` });
    const plain = await olga.twin({ javaScriptEnabled: false });
    const first = () => plain.text("tbody th a");
    await plain.open("/teams");
    await plain.submit("Search", { q: "many" });
    assert.equal(await first(), "many-100");
    await plain.follow("Team", "thead");
    assert.equal(await first(), "many-204");
    const { length } = await plain.texts("tbody tr");
    await plain.navigates(() => plain.page.locator("a[rel=next]").click());
    assert.equal(await first(), `many-${204 - length}`);
    await olga.open(plain.page.url());
    assert.equal(await olga.text("tbody th a"), await first());
    await plain.leave();
  },

  async "delivery and the installation"() {
    await ask("delivery");
    await visit("/packages", "orders", "abababa");
    await visit("/packages/dk-c0/orders", "migrate resolve");
    await visit("/packages/dk-c0/orders/runs/orders-1", "the played instance has started");
    await visit("/stores", "warehouse");
    await visit("/stores/dk-c0/warehouse", "OutcomeUnknown");
    await visit("/cluster", "console");
    await visit("/cluster/checks", "server-version");
    await visit("/cluster/nodes", "played");
    await visit("/cluster/revisions", "applied from an export");
    await visit("/alerts/DrainFailing", "A log drain keeps failing");
    await visit("/backups", "Nothing is backed up");
    await visit("/backups/location", "The key is not stored");
    await olga.submit("Test the bucket", { url: "/mnt/nas", key: "id", secret: "secret" });
    await olga.sees("s3://BUCKET/PREFIX", "[role=alert]");
    await visit("/backups/recovery-file", "The audit trail records");
  },

  async "the farm's pages say that they have no history"() {
    for (const path of ["/farm", "/projects"]) await visit(path, "The build history is unavailable");
  },

  async "destroy an app"() {
    await olga.open("/apps/tour-empty/destroy");
    assert.match(await olga.text(), /All instances stop[,.]/);
    await olga.submit("Destroy", { name: "tour" });
    await olga.sees("nothing was deleted", "[role=alert]");
    await olga.submit("Destroy", { name: "tour-empty" });
    await olga.sees("was destroyed, and its data was kept");
    await eventually("it is kept", async () => (await olga.get("/apps")).includes("kept/tour-empty/delete"));
    await visit("/apps", "Kept projects", email("olga"));
  },

  async "restore and delete a kept project"() {
    await visit("/apps/-/new?name=tour-empty", "tour-empty would inherit", "Postgres db");
    await olga.submit("Create the app");
    await olga.sees("Inherited from the destroyed app");
    await olga.check();
    await console.admin("DELETE /api/projects/tour-empty");
    await olga.open("/apps/-/new");
    await olga.submit("Create the app", { name: "tour-empty" });
    await olga.sees("destroyed by admin token", "[role=alert]");
    await send("/apps/-/kept/tour-empty/delete", "Delete the data", { name: "tour-empty" });
    await eventually("it is gone", async () => !(await olga.get("/apps")).includes("tour-empty"));
    everyPageWasChecked({ ofTheFarm: false });
  },
});
