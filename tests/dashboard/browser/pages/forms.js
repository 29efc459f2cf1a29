// An owner sets in forms what `shpyrd.yaml` and a `.env` file would say.

import assert from "node:assert/strict";

import { kubernetes } from "../kit/console.js";
import { eventually, lacks, mentions } from "../kit/story.js";

const APP = "/apps/forms";
const OBJECTS = "/apis/shpyrd.io/v1alpha1/namespaces/app-forms";

const processes = async (object) => (await kubernetes("GET", `${OBJECTS}/${object}`)).spec.processes ?? {};

/** Sends the open form, which must be refused with these words. */
async function refused(visitor, button, fields, words) {
  await visitor.submit(button, fields);
  await visitor.sees(words, "[role=alert]");
}

export default (tour) => ({
  async "a pasted .env is one release, and its stored values never come back"() {
    const { console, olga, HIDDEN, visit } = tour();
    await console.app("forms");
    await visit(`${APP}/config/paste`, "One new release");
    await refused(olga, "Set config vars", { dotenv: `A=1\nB="${HIDDEN}` }, "never closed");
    assert.equal(await olga.page.locator("[name=dotenv]").inputValue(), `A=1\nB="${HIDDEN}`);
    await olga.submit("Set config vars", { dotenv: `# mine\nexport A=${HIDDEN}\nPORT=1\nKEY="one\ntwo"\n` });
    mentions(await olga.text("#action-warnings"), "PORT is skipped");
    assert.match(olga.page.url(), /\/changes\//);
    lacks("the page of the change", await olga.page.content(), HIDDEN);
    await olga.check();
    await olga.sees("v2 is live");
    assert.deepEqual((await console.admin("GET /api/projects/forms/secrets")).names, ["A", "KEY"]);
    for (const path of ["config", "audit", "releases/2"]) lacks(path, await olga.get(`${APP}/${path}`), HIDDEN);
  },

  async "a form's button is disabled while its request is under way"() {
    const { olga } = tour();
    await olga.open(`${APP}/processes/web`);
    await olga.page.evaluate(() => document.addEventListener("submit", (event) => event.preventDefault()));
    const button = olga.page.locator("main").getByRole("button", { name: "Save" }).first();
    await button.click();
    await eventually("it is disabled", () => button.isDisabled());
  },

  async "size, command and health check are one release"() {
    const { olga, visit } = tour();
    await visit(`${APP}/processes/web`, "Health check", "Sleep");
    await refused(olga, "Save", { checkPath: "healthz" }, "must begin with /");
    await refused(olga, "Save", { checkPath: "/healthz", sleepAfter: "1s" }, "sleep");
    await olga.submit("Save", { sleepAfter: "", size: "shared-m", command: "serve --port $PORT" });
    await olga.sees("v3 is live");
    const { web } = await processes("releases/forms-v3");
    assert.deepEqual([web.size, web.healthCheck.path], ["shared-m", "/healthz"]);
    mentions(web.command.join(" "), "serve");
    const asked = await processes("apps/forms");
    await olga.open(`${APP}/processes/web`);
    await olga.submit("Save");
    await olga.sees("no release was needed");
    assert.deepEqual(await processes("apps/forms"), asked);
  },

  async "a scheduled process is added, and mounts a volume"() {
    const { olga, visit, send } = tour();
    await visit(`${APP}/processes/-/new`, "Schedule");
    await refused(olga, "Add the process type", { name: "web", command: "report" }, "already");
    await refused(olga, "Add the process type", { name: "report", schedule: "daily" }, "five fields");
    await refused(olga, "Add the process type", { schedule: "0 6 * * *", timeZone: "Paris" }, "unknown time zone");
    await olga.submit("Add the process type", { timeZone: "Europe/Paris", runTimeout: "20m", stopTimeout: "2m" });
    await olga.sees("v4 is live");
    const { schedule, timeZone, timeout, stopTimeout } = (await processes("releases/forms-v4")).report;
    assert.deepEqual([schedule, timeZone, timeout, stopTimeout], ["0 6 * * *", "Europe/Paris", "20m", "2m"]);

    await send(`${APP}/schedules/report/run`, "Start the run");
    await olga.sees(/^started /, "main small");
    await send(`${APP}/schedules/report/stop`, "Stop the run");
    await olga.sees("Was stopped");
    await visit(APP, "Schedules", "Europe/Paris", "at most 20m", "Run now");
    await send(`${APP}/schedules/report/pause`, "Pause the schedule");
    await olga.sees("Paused");
    await send(`${APP}/schedules/report/resume`, "Resume the schedule");

    await send(`${APP}/volumes/new`, "Create the volume", { name: "files", size: "2Mi" });
    await visit(`${APP}/volumes/files/grow`, "Currently 2Mi");
    await refused(olga, "Grow", { size: "1Mi" }, "cannot shrink");
    await olga.submit("Grow", { size: "3Mi" });
    assert.equal((await kubernetes("GET", `${OBJECTS}/volumes/files`)).spec.size, "3Mi");
    await send(`${APP}/volumes/files/mount`, "Mount", { process: "report", path: "/data" });
    await olga.sees("v5 is live");
    assert.deepEqual((await processes("releases/forms-v5")).report.volumes, [{ name: "files", path: "/data" }]);
  },

  async "the settings say that a file owns them, below two rows of tabs"() {
    const { olga, visit } = tour();
    lacks("an image's settings", await olga.get(`${APP}/settings`), "controls these settings");
    const annotations = { "shpyrd.io/settings-of": "0".repeat(64) };
    await kubernetes("PATCH", `${OBJECTS}/apps/forms`, { metadata: { annotations } });
    await visit(`${APP}/processes/report`, "shpyrd.yaml controls these settings");
    await visit(`${APP}/settings`, "shpyrd.yaml controls", "shared-m", "/healthz", "0 6 * * *", "/data");
    const phone = await olga.twin({ viewport: { width: 320, height: 640 } });
    await phone.open(`${APP}/settings`);
    await phone.follow("Domains");
    assert.equal(await phone.text(".tabs [aria-current]"), "Settings");
    const rows = await phone.page.locator(".tabs a").evaluateAll((tabs) => new Set(tabs.map((tab) => tab.offsetTop)).size);
    assert.equal(rows, 2);
    await phone.leave();
  },

  async "the volume and the process go again"() {
    const { console, olga, send } = tour();
    await send(`${APP}/processes/report/volumes/files/unmount`, "Unmount");
    await olga.sees("v6 is live");
    await send(`${APP}/processes/report/reset`, "Reset or remove the process type");
    await olga.sees("v7 is live");
    assert.deepEqual(Object.keys(await processes("releases/forms-v7")), ["web"]);
    const volumes = () => console.admin("GET /api/projects/forms/volumes");
    await eventually("nothing mounts it", async () => !(await volumes())[0].status.mountedBy?.length);
    await send(`${APP}/volumes/files/delete`, "Delete files", { name: "files" });
    await olga.sees("Deleted files");
    await eventually("it is gone", async () => !(await volumes()).length);
    mentions(await olga.visit(`${APP}/rollback?release=5`), "v5 cannot run", "no longer exists");
    lacks("a release without the volume", await olga.visit(`${APP}/rollback?release=4`), "cannot run");
  },

  async "the claim of the deleted volume is listed, and is deleted too"() {
    const { olga, send, visit } = tour();
    await visit(`${APP}/deleted-data`, "The deleted volume", "counts towards the quota", "Delete its data");
    await send(`${APP}/volumes/files/delete`, "Delete files", { name: "files" });
    await olga.sees("Deleted files");
    await visit(`${APP}/deleted-data`, "No deleted data");
  },
});
