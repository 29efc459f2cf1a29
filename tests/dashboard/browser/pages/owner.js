// An owner runs a Compose app without the command line: root, a port, a cron job, and an update of its images.

import assert from "node:assert/strict";

import { App, kubernetes } from "../kit/console.js";
import { ask, eventually, lacks, mentions } from "../kit/story.js";

const NAME = "tour-owner";
const APP = `/apps/${NAME}`;
const API = `/api/projects/${NAME}`;

let image;

const settings = async () => (await kubernetes("GET", `/apis/shpyrd.io/v1alpha1/namespaces/app-${NAME}/apps/${NAME}`)).spec;

export default (tour) => ({
  async "a failure that needs root leads to the permission"() {
    const { console, olga, visit, send, link } = tour();
    const app = new App(console, NAME);
    await app.kubelet(true);
    await console.admin("POST /api/projects?wait=true", { name: NAME });
    image = await app.image("1");
    const web = { image, user: "root", ports: ["127.0.0.1:8080:8080"], environment: { GREETING: "hello" } };
    await send(`${APP}/compose`, "Review the deploy", { compose: `services:\n  web: ${JSON.stringify(web)}\n` });
    mentions(await olga.text(), "The app gets no public host");
    await olga.submit("Deploy");
    await olga.sees("Allow root");
    const change = olga.page.url();
    await send(await link("/permissions/root"), "Allow root");
    await visit(`${APP}/permissions`, "may run as root");
    await visit(`${APP}/permissions/root?allowed=false`, "no new one can start");
    await eventually("the deploy is live", async () => (await console.admin(`GET ${API}/overview`)).live);
    await olga.open(change);
    lacks("the page of the deploy", await olga.text(), "The change failed", "Allow root");
    await olga.check();
    await visit(APP, "up to 2Gi", "Public, inside the cluster only");
    assert.ok(await olga.page.locator("[aria-label='Process types']").evaluate((it) => it.scrollWidth <= it.clientWidth), "Scale is cut off");
  },

  async "a port is granted and withdrawn, and the exposure changes"() {
    const { console, olga, send } = tour();
    await send(`${APP}/ports/grant`, "Grant the port", { port: "5684/udp" });
    mentions(await olga.text("#ports"), "5684/udp", "No process lists this port");
    const broker = { image, user: "root", ports: ["5684:5684/udp", "5685:5685/udp"] };
    await send(`${APP}/compose`, "Review the deploy", { compose: `services:\n  broker: ${JSON.stringify(broker)}\n` });
    mentions(await olga.text(), "Grant port 5685/udp");
    lacks("the review", await olga.text(), "Allow root", "Grant port 5684/udp");
    await send(`${APP}/ports/revoke?port=5684%2Fudp`, "Withdraw the port");
    assert.deepEqual(await console.admin(`GET ${API}/permissions`), { allowsRoot: true, ports: [] });
    await send(`${APP}/exposure/external`, "Make it external");
    mentions(await olga.text("#exposure"), "External, but the app has no route");
  },

  async "a cron job gets the image and the variables of another process"() {
    const { olga, send } = tour();
    await send(`${APP}/processes/-/new`, "Add the process type", { name: "report", command: "report", schedule: "0 6 * * *" });
    await olga.sees("is live");
    const { report } = (await settings()).processes;
    assert.deepEqual([report.image, report.env.GREETING], [image, "hello"]);
  },

  async "a moved tag is released, and the page offers the way back"() {
    const { console, olga, visit, send } = tour();
    await visit(`${APP}/update`, "No tag has moved");
    await ask("move tag", { image });
    await visit(`${APP}/update`, "Moved", "What will happen");
    await send(`${APP}/update`, "Update the images");
    await olga.sees("is live");
    await visit(`${APP}/update`, "No tag has moved", "Undo the last update");

    await send(`${APP}/scale?process=web&count=0`, "Scale to 0");
    await eventually("web is not called running", async () => (await olga.get(APP)).includes("Web scaled to zero"));
    await visit(`/apps?q=${NAME}`, "Web scaled to zero");
    await console.admin(`DELETE ${API}?deleteData=true`);
  },
});
