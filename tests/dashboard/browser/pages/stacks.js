// A new app is made from a pasted Compose file, after a review. The tests of the API have the pages with a catalogue.

import assert from "node:assert/strict";

import { App } from "../kit/console.js";
import { lacks, mentions } from "../kit/story.js";

const NAME = "tour-stack";

export default (tour) => ({
  async "a pasted Compose file is reviewed, and deployed"() {
    const { console, olga, visit, send, HIDDEN } = tour();
    await visit("/apps/-/templates", "There is no catalogue", "apps.templates.repository");
    await send("/apps/-/new?from=compose", "Create the app", { name: NAME });
    await olga.submit("Review the deploy", { compose: "services: [" });
    await olga.sees("compose.yaml", "[role=alert]");
    await olga.check();

    const image = await new App(console, NAME).image("1");
    const environment = { KEY: "${LICENCE:?}", HELLO: "${GREETING}" };
    const web = { image, user: "root", privileged: true, ports: ["8080:8080"], environment };
    const compose = `# </textarea>"<b>\nservices:\n  web: ${JSON.stringify(web)}\n`;
    await olga.submit("Review the deploy", { compose });
    mentions(await olga.text(), image, `${NAME}.apps.example`, "Allow root", "Not supported", "privileged");
    await olga.check();
    await olga.submit("Cancel");
    assert.equal(await olga.page.locator("[name=compose]").inputValue(), compose);
    await olga.submit("Review the deploy");
    await olga.submit("Deploy", { "var-LICENCE": HIDDEN, "var-GREETING": "hello" });
    assert.match(olga.page.url(), /\/changes\//);
    lacks("the page of the deploy", await olga.page.content(), HIDDEN);
    assert.deepEqual((await console.admin(`GET /api/projects/${NAME}/secrets`)).names, ["GREETING", "LICENCE"]);
    await send(`/apps/${NAME}/config/set`, "Set config var", { name: "HELLO", value: "other" });
    mentions(await olga.text("#action-warnings"), "No process uses HELLO");

    await visit(`/apps/${NAME}/stack`, "Nothing is selected");
    await console.admin(`DELETE /api/projects/${NAME}?deleteData=true`);
  },
});
