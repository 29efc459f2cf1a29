// One page says whether all data is safe, and each volume has a page of its backups.

import assert from "node:assert/strict";

import { kubernetes } from "../kit/console.js";
import { eventually } from "../kit/story.js";

const APP = "/apps/keeper";
const VOLUMES = "/apis/shpyrd.io/v1alpha1/namespaces/app-keeper/volumes";

export default (tour) => ({
  async "a volume says that it has no backup, and is left out"() {
    const { console, olga, visit, send } = tour();
    const page = `${APP}/data/Volume/uploads`;
    await console.admin("POST /api/projects", { name: "keeper" });
    await visit(`${APP}/volumes/new`, "This data will not be backed up", "cluster backup-location");
    await olga.submit("Create the volume", { name: "uploads", size: "1Mi" });
    await olga.open("/data");
    await olga.sees("keeper · uploads");
    await visit("/data", "At risk", "The cluster", "Not backed up");
    await visit("/backups", "Data of apps is at risk");
    await visit(page, "Not backed up", "There are no backups");
    await visit(`${page}/backup`, "What will happen");
    await visit(`${page}/restore`, "What will happen");
    await olga.submit("Restore the backup");
    await olga.sees("has no such backup", "[role=alert]");
    await send(`${page}/settings`, "Save the settings", { taken: "request", retention: "30d" });
    await olga.sees("Excluded");
    assert.deepEqual((await kubernetes("GET", `${VOLUMES}/uploads`)).spec.backups, { enabled: false, retention: "30d" });
  },

  async "add-ons are changed"() {
    const { console, olga, visit, send } = tour();
    const spec = async (name) => (await console.admin(`GET /api/projects/keeper/resources/${name}`)).spec;
    await console.admin("POST /api/projects/keeper/resources", { kind: "Postgres", name: "db", spec: { size: "shared-m" } });
    const db = `${APP}/resources/Postgres/db`;
    await visit(`${db}/change`, "restarts the server");
    await olga.submit("Save the changes", { storage: "10GB" });
    await olga.sees("the unit Mi, Gi or Ti", "[role=alert]");
    await send(`${db}/change`, "Save the changes", { storage: "10Gi" });
    await send(`${db}/backup-settings`, "Save the settings", { schedule: "0 4 * * *" });
    assert.deepEqual(await spec("Postgres/db"), { size: "shared-m", storage: "10Gi", backups: { schedule: "0 4 * * *" } });
    await visit(`${db}/upgrade`, "the database is closed");
    await visit(`${db}/upgrade?step=revert`, "No data is kept");

    await console.admin("POST /api/projects/keeper/resources", { kind: "ObjectBucket", name: "files", spec: { maxBytes: 2048 } });
    await visit(`${APP}/resources/ObjectBucket/files`, "Bucket files");
    await send(`${APP}/resources/ObjectBucket/files/change`, "Save the changes", { maxBytes: "0", retentionDays: "30" });
    assert.deepEqual(await spec("ObjectBucket/files"), { retentionDays: 30 });
  },

  async "the app is switched to another database, and to another volume"() {
    const { console, visit, send } = tour();
    const API = "/api/projects/keeper";
    const spec = async () => (await kubernetes("GET", "/apis/shpyrd.io/v1alpha1/namespaces/app-keeper/apps/keeper")).spec;
    await console.admin(`POST ${API}/resources`, { kind: "Postgres", name: "db2", spec: { size: "shared-m" } });
    await console.admin(`POST ${API}/bindings`, { kind: "Postgres", name: "db" });
    await visit(`${APP}/resources/Postgres/db2/attach`, "db already sets DATABASE_URL", "Switch the app to it");
    await visit(`${APP}/resources/Postgres/db2/switch`, "stays in db");
    await send(`${APP}/resources/Postgres/db2/switch`, "Switch the app");
    assert.deepEqual((await spec()).bindings, [{ kind: "Postgres", name: "db2" }]);

    await console.admin(`POST ${API}/volumes`, { name: "uploads2", size: "1Mi" });
    const processes = { web: { volumes: [{ name: "uploads", path: "/data" }] } };
    await kubernetes("PATCH", "/apis/shpyrd.io/v1alpha1/namespaces/app-keeper/apps/keeper", { spec: { processes } });
    await visit(`${APP}/volumes/uploads2/switch`, "stays in uploads");
    await send(`${APP}/volumes/uploads2/switch`, "Switch the app");
    assert.deepEqual((await spec()).processes.web.volumes, [{ name: "uploads2", path: "/data" }]);
  },

  async "a volume whose data is missing is accepted empty"() {
    const { olga, send } = tour();
    const [metadata, spec] = [{ name: "lost" }, { size: "1Mi", recovery: { from: "lost" } }];
    await kubernetes("POST", VOLUMES, { apiVersion: "shpyrd.io/v1alpha1", kind: "Volume", metadata, spec });
    await olga.open(`${APP}/data/Volume/lost`);
    await olga.sees("Data is missing");
    await olga.check();
    await send(`${APP}/data/Volume/lost/accept-empty`, "Continue without the data", { name: "lost" });
    await eventually("it waits no longer", async () => !(await kubernetes("GET", `${VOLUMES}/lost`)).spec.recovery);
  },
});
