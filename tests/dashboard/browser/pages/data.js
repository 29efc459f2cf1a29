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
    await visit(`${APP}/volumes/new`, "This data will not be backed up", "backup.url");
    await olga.submit("Create the volume", { name: "uploads", size: "1Mi" });
    await olga.open("/data");
    await olga.sees("keeper · uploads");
    await visit("/data", "At risk", "The cluster", "Not backed up");
    await visit(page, "Not backed up", "There are no backups");
    await visit(`${page}/backup`, "What will happen");
    await visit(`${page}/restore`, "What will happen");
    await olga.submit("Restore the backup");
    await olga.sees("has no such backup", "[role=alert]");
    await send(`${page}/settings`, "Save the settings", { taken: "request", retention: "30d" });
    await olga.sees("Excluded");
    assert.deepEqual((await kubernetes("GET", `${VOLUMES}/uploads`)).spec.backups, { enabled: false, retention: "30d" });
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
