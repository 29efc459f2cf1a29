// The home page says which apps need their people, and an add-on's page how to use it.

import assert from "node:assert/strict";

import { kubernetes } from "../kit/console.js";
import { lacks, mentions } from "../kit/story.js";

const NAME = "home-warehouse-stock-reports-1";
const APP = `/apps/${NAME}`;
const CROWD = "home-crowd";

export default (tour) => {
  let app, hana;
  return {
    async "the home page has only the visitor's apps"() {
      const { console } = tour();
      app = await console.app(NAME);
      await console.add("hana", "developer", NAME);
      hana = await console.visitor("hana");
      assert.equal(hana.address.pathname, "/ui/");
      await hana.sees("Nothing needs attention");
      const home = await hana.visit("/");
      mentions(home, NAME, "v1");
      lacks("a developer's home page", home, "tour", "daemon", "Finish setting up", "outside backup");
      assert.deepEqual(JSON.parse(await hana.get("/api/data")).data.map((one) => one.kind), ["Archive"]);
      for (const path of ["/farm", "/capacity"]) assert.equal((await hana.fetch(path)).status, 403, path);
    },

    async "an owner skips the steps that are left, and the warning about the server stays"() {
      // Skipping sets cookies, so it gets a browser of its own.
      const owner = await tour().olga.twin();
      const warning = "The loss of this server is not covered";
      mentions(await owner.visit("/"), warning, "Finish setting up", "cluster notify add");
      mentions(await owner.text("#setup-app"), "Done");
      await owner.submit("Skip Add a notification channel");
      mentions(await owner.text("#setup-notifications"), "Skipped");
      await owner.check();
      while (await owner.page.locator("#setup form").count()) await owner.submit("Skip");
      lacks("the home page", await owner.text(), "Finish setting up", "Nothing needs attention");
      mentions(await owner.text(), warning);
      mentions(await owner.visit("/?all=setup"), "cluster notify add");
      await owner.follow("Choose a location");
      assert.equal(owner.address.pathname, "/ui/backups/location");
      await owner.leave();
    },

    async "a database says how to connect, and that it has no backup"() {
      const { console, olga } = tour();
      await console.admin(`POST /api/projects/${NAME}/resources`, { kind: "Postgres", name: "orders" });
      await console.admin(`POST /api/projects/${NAME}/resources`, { kind: "Redis", name: "sessions" });
      await hana.sees(`${NAME} · orders`, "#unsaved");
      const page = await hana.visit(`${APP}/resources/Postgres/orders`);
      mentions(page, "5Gi", "app tunnel orders", "app pg psql orders", `app pg export orders orders.dump -a ${NAME}`);
      mentions(await hana.visit(`${APP}/resources/Redis/sessions`), "app redis cli sessions", "A restart empties");
      await hana.visit(APP);
      mentions(await hana.text("#addons"), "orders", "sessions");
      await olga.open("/apps/tour-empty/resources/Postgres/db");
      await olga.sees("This add-on is hosted externally");
      lacks("a database without a backup location", await olga.text(), "Back up now", "app tunnel");
    },

    async "an app rolls out, and goes down"() {
      const { console } = tour();
      await hana.open("/");
      await app.kubelet(false);
      await console.admin(`POST /api/projects/${NAME}/deploy`, { image: await app.image("2") });
      await hana.sees(NAME, "#rolling");
      await hana.check();
      await app.crash(2);
      await hana.sees("Running, last change failed", "#failed");
      await hana.check();
      const phone = await hana.twin({ viewport: { width: 320, height: 640 } });
      await phone.open("/");
      const hidden = await phone.page.locator("#latest .table").evaluate((table) => table.scrollWidth - table.clientWidth);
      assert.equal(hidden, 0, "pixels of the state are out of sight");
      await phone.leave();
      await kubernetes("DELETE", `/api/v1/namespaces/${app.namespace}/pods`, { gracePeriodSeconds: 0 });
      await app.crash(1);
      await hana.sees("web 0/1", "#down");
      await hana.open("/tokens");
    },

    async "a failed add-on is shown with its app"() {
      const project = `/apis/shpyrd.io/v1alpha1/namespaces/${app.namespace}`;
      const bind = (bindings) => kubernetes("PATCH", `${project}/apps/${NAME}`, { spec: { bindings } });
      const database = { kind: "Postgres", metadata: { name: "broken" }, spec: { size: "unknown" } };
      await kubernetes("POST", `${project}/postgres`, { apiVersion: "shpyrd.io/v1alpha1", ...database });
      await bind([{ kind: "Postgres", name: "broken" }]);
      await hana.open("/");
      await hana.sees("Postgres broken failed.");
      mentions(await hana.get("/apps"), "Postgres broken failed");
      await hana.open("/tokens");
      await bind(null);
      await kubernetes("DELETE", `${project}/postgres/broken`, {});
    },

    async "the home page stays short with 50 apps"() {
      const { olga } = tour();
      // Outside a project an app is stuck, and costs the cluster nothing.
      const all = `/apis/shpyrd.io/v1alpha1/namespaces/${CROWD}/apps`;
      await kubernetes("POST", "/api/v1/namespaces", { metadata: { name: CROWD } });
      const ready = { type: "Ready", status: "False", reason: "NoAccess", message: "it is in no project" };
      const status = { phase: "Failed", conditions: [{ ...ready, lastTransitionTime: "2026-01-01T00:00:00Z" }] };
      for (let n = 10; n < 60; n++) {
        const metadata = { name: `customer-email-notification-${n}` };
        await kubernetes("POST", all, { apiVersion: "shpyrd.io/v1alpha1", kind: "App", metadata, spec: {} });
        await kubernetes("PATCH", `${all}/${metadata.name}/status`, { status });
      }
      await olga.open("/?all=failed");
      await olga.sees("customer-email-notification-59", "#failed");
      await olga.visit("/");
      assert.equal((await olga.texts("#failed li")).length, 5);
      const below = await olga.page.locator(".side").evaluate((side) => side.scrollHeight - side.clientHeight);
      assert.equal(below, 0, "pixels of an owner's sidebar are out of sight");
      await olga.navigates(() => olga.page.locator("#failed header a").click());
      mentions(await olga.text("#failed"), "customer-email-notification-59");
      mentions(await olga.visit("/apps?sort=name"), "customer-email-notification-59");
      await olga.open("/tokens");
      await kubernetes("DELETE", all, {});
    },
  };
};
