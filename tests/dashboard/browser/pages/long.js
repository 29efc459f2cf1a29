// The pages of a developer's day, with names as long as they may be.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";

import { App, email, kubernetes } from "../kit/console.js";
import { eventually, mentions } from "../kit/story.js";

/** 30 and 40 characters are the most that an app and an add-on may have. */
const [NAME, ADDON] = ["warehousemanagement-wholesale1", "customerorders-and-invoices-europe-west1"];
const PERSON = "head.of.wholesale.warehouse.management.and.customer.invoicing.eu";
const VARIABLE = "WAREHOUSE_MANAGEMENT_CUSTOMER_NOTIFICATIONS_WEBHOOK_SIGNING_KEY_OF_THE_PREVIOUS_YEAR";
const HOST = "registry.wholesale-warehouse-management.europe-west1.internal.example";
const [APP, API] = [`/apps/${NAME}`, `/api/projects/${NAME}`];

export default (tour) => {
  let app, person;
  const visit = async (path, ...words) => {
    mentions(await person.visit(path), ...words);
    const cut = await person.page.locator(".table").evaluateAll((all) => all.filter((it) => it.scrollWidth > it.clientWidth).map((it) => it.ariaLabel));
    assert.deepEqual(cut, [], `tables of ${path} are cut off`);
  };
  return {
    async "long names fit an app's pages"() {
      const { console } = tour();
      app = await console.app(NAME);
      await console.add(PERSON, "admin", NAME);
      person = await console.visitor(PERSON);
      await console.admin(`POST ${API}/resources`, { kind: "Postgres", name: ADDON });
      await person.open(`${APP}/config/paste`);
      await person.submit("Set config vars", { dotenv: `${VARIABLE}=1\n${VARIABLE}=2\nA=3` });
      await person.check();
      await person.sees("v2 is live");
      await person.open(`${APP}/env/set`);
      await person.submit("Set variable", { name: `${VARIABLE}_URL`, value: `https://${HOST}/hooks/${"0123456789".repeat(9)}` });
      await person.sees("v3 is live");
      const build = { dockerfile: `services/${NAME}/containers/production.Dockerfile`, secrets: [VARIABLE] };
      await console.admin(`PATCH ${API}/settings`, { build, allow: [NAME, "tour"] });

      await visit(APP, email(PERSON), ADDON);
      await visit(`${APP}/releases`, email(PERSON), VARIABLE);
      await visit(`${APP}/settings`, VARIABLE, HOST);
      await visit(`${APP}/env/set?name=${VARIABLE}_URL`, VARIABLE);
      await visit(`${APP}/config`, VARIABLE);
      await visit(`${APP}/resources/Postgres/${ADDON}`, `app tunnel ${ADDON}`);
      await visit(`${APP}/terminal`, "Nothing is running yet");
      await visit("/?all=unsaved", `${NAME} · ${ADDON}`);
      await visit("/apps/-/open?q=warehouse", NAME);
      await person.open("/tokens/new");
      await person.submit("Create the token", { name: "the-nightly-export-of-everything-to-the-warehouse" });
      await visit("/account", email(PERSON), NAME);
    },

    async "long names fit the credentials, and the refusal of a new app"() {
      const { olga } = tour();
      // The API would try the login, and no such server is there.
      const login = { kind: "git", server: `https://${HOST}`, username: "a", token: "b", setAt: "2026-01-01T00:00:00Z" };
      const stringData = { "logins.json": JSON.stringify([{ ...login, setBy: email(PERSON) }]) };
      await kubernetes("POST", `/api/v1/namespaces/${app.namespace}/secrets`, { metadata: { name: "bko-credentials" }, stringData });
      await visit(`${APP}/credentials`, HOST, email(PERSON));
      await olga.open(`/apps/-/new?name=${NAME}`);
      await olga.submit("Create the app", { name: "a".repeat(63) });
      mentions(await olga.text("[role=alert]"), "up to 30");
      await olga.check();
    },

    async "a change of how it is built starts a build, which names its deployer"() {
      const { console } = tour();
      // An app with a live release returns to that release's source after a failure. One without keeps the new source.
      const unbuilt = new App(console, NAME.replace("1", "2"));
      const [page, api] = [`/apps/${unbuilt.name}`, `/api/projects/${unbuilt.name}`];
      await unbuilt.kubelet(true);
      await console.admin("POST /api/projects?wait=true", { name: unbuilt.name });
      await console.admin(`POST ${api}/members`, { email: email(PERSON), role: "admin" });
      const archive = "The source of the app with a long name.";
      const sha256 = createHash("sha256").update(JSON.stringify(archive)).digest("hex");
      const message = JSON.stringify({ failure: { reason: "BuildFailed", cause: "exit code 2", step: "RUN make", line: 7 } });
      for (const one of [app, unbuilt]) {
        await console.admin(`PUT /api/sources/${one.name}/${sha256}`, archive);
        await console.admin(`POST /api/projects/${one.name}/deploy`, { blob: { sha256 } });
        await one.play(`job-name=${one.name}-b1`, "Failed", { state: { terminated: { exitCode: 1, message } } });
      }
      await eventually("the change has failed", async () => (await person.get(APP)).includes("last change failed"));
      await eventually("the first deploy has failed", async () => (await person.get(page)).includes("The app has failed"));

      await person.open(`${page}/settings/build`);
      await person.submit("Save the settings", { target: "runtime" });
      await person.sees("Build the source");
      await eventually("it is built again", async () => (await person.get(`${page}/builds`)).includes("Build 2"));
      const { items } = await kubernetes("GET", `/apis/shpyrd.io/v1alpha1/namespaces/${unbuilt.namespace}/builds`);
      assert.match(JSON.stringify(items.find(({ spec }) => spec.number === 2).spec), /"target":"runtime"/);
      await visit(`${page}/builds`, email(PERSON));
      await visit(`${page}/builds/2`, `deployed by ${email(PERSON)}`);
      await console.admin(`POST ${api}/cancel`);
      await console.admin(`DELETE ${api}?deleteData=true`);
      await person.leave();
    },
  };
};
