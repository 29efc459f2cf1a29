// The settings of an app as a whole, and its quota. `forms.js` has made the app.

import assert from "node:assert/strict";

import { kubernetes } from "../kit/console.js";
import { eventually, lacks, mentions } from "../kit/story.js";

const APP = "/apps/forms";
const OBJECT = "/apis/shpyrd.io/v1alpha1/namespaces/app-forms/apps/forms";

const spec = async () => (await kubernetes("GET", OBJECT)).spec;

export default (tour) => {
  let vera;
  return {
    async "a plain variable is a release, and a viewer gets only its name"() {
      const { console, olga, visit, send } = tour();
      await send(`${APP}/env/set`, "Set variable", { name: "LOG_LEVEL", value: "very-verbose" });
      await olga.sees("v8 is live");
      await send(`${APP}/env/set?of=build`, "Set variable", { name: "NODE_ENV", value: "nearly-production" });
      mentions(await olga.text("#env"), "LOG_LEVEL", "very-verbose", "NODE_ENV", "nearly-production");
      await console.add("vera", "viewer", "forms");
      vera = await console.visitor("vera");
      for (const path of [`${APP}/settings`, "/api/projects/forms/settings"]) {
        const shown = await vera.get(path);
        mentions(shown, "LOG_LEVEL", "NODE_ENV");
        lacks(path, shown, "very-verbose", "nearly-production", "/env/set", "settings/build");
      }
      await olga.open(`${APP}/env/set`);
      await olga.submit("Set variable", { name: "PORT", value: "1" });
      await olga.sees("set by the platform", "[role=alert]");
      await visit(`${APP}/env/unset?name=LOG_LEVEL`, "A new release");
      await olga.submit("Unset variable");
      await olga.sees("v9 is live");
      const { env, build } = await spec();
      assert.deepEqual([env, build.env], [undefined, [{ name: "NODE_ENV", value: "nearly-production" }]]);
    },

    async "build, rollout, allow and protocol have forms"() {
      const { olga, visit, send } = tour();
      await send(`${APP}/settings/build`, "Save", { strategy: "dockerfile", secrets: "A, KEY", root: "never" });
      await visit(`${APP}/settings/rollout`, "No release is created");
      await olga.submit("Save", { deadline: "soon" });
      mentions(await olga.text("[role=alert]"), "a duration with its unit");
      await olga.submit("Save", { deadline: "5m", onFailure: "hold" });
      await send(`${APP}/settings/allow`, "Save", { allow: "tour\nshop\n" });
      await visit(`${APP}/settings`, "A Dockerfile", "A, KEY", "Never", "5m", "Keep the failed release", "tour, shop");
      const { build, rollout, allow } = await spec();
      assert.deepEqual([build.strategy, build.secrets, build.root, build.env.length], ["dockerfile", ["A", "KEY"], false, 1]);
      assert.deepEqual([rollout, allow], [{ deadline: "5m", onFailure: "hold" }, ["tour", "shop"]]);
      await olga.open(`${APP}/processes/web`);
      await olga.submit("Save", { protocol: "h2c" });
      await olga.sees("Succeeded", "#head .state");
      assert.equal((await spec()).processes.web.protocol, "h2c");
    },

    async "the edge has a form"() {
      const { olga, visit } = tour();
      await visit(`${APP}/settings/edge`, "without a release");
      await olga.page.locator("main [name=affinity]").check();
      await olga.submit("Save", { redirect: "www", hsts: "subdomains", requestHeaders: "never" });
      await visit(`${APP}/settings`, "To www", "With subdomains");
      assert.match(await olga.text("#edge"), /Sticky sessions\s+On/i);
      const edge = { affinity: true, redirect: "www", hsts: true, hstsSubdomains: true, requestHeaders: false };
      assert.deepEqual((await spec()).edge, edge);
      await olga.open(`${APP}/settings/edge`);
      await olga.page.locator("main [name=affinity]").uncheck();
      await olga.submit("Save", { redirect: "", hsts: "", requestHeaders: "" });
      assert.equal((await spec()).edge, undefined);
    },

    async "an add-on is offered only the sizes that it takes"() {
      const { olga, visit } = tour();
      const offered = async () => (await olga.texts("[name=size] option")).join("\n");
      await visit(`${APP}/resources/new`, "128Mi");
      mentions(await offered(), "The default, standard", "shared-m");
      lacks("a database's sizes", await offered(), "tiny", "shared-xs", "shared-s");
      await olga.open(`${APP}/resources/new?kind=Redis`);
      mentions(await offered(), "shared-s");
      lacks("a key-value store's sizes", await offered(), "shared-xs");
    },

    async "a quota shows its use, and is set and reset"() {
      const { olga, visit, send } = tour();
      await visit(`${APP}/quota/set`, "What will happen");
      await olga.submit("Set the limit", { resource: "requests.memory", limit: "much" });
      mentions(await olga.text("[role=alert]"), "the unit Mi, Gi or Ti, such as 5Gi");
      await olga.submit("Set the limit", { limit: "8Gi" });
      await olga.open(`${APP}/quota/set`);
      await olga.submit("Set the limit", { other: "count/secrets", limit: "1" });
      await eventually("the use is counted", async () => !(await olga.get(`${APP}/quota`)).includes("not counted yet"));
      await visit(`${APP}/quota`, "own quota", "Mi of 8Gi", "Exceeded");
      const shown = await vera.get(`${APP}/quota`);
      mentions(shown, "Mi of 8Gi");
      lacks("a viewer's quota", shown, "quota/set", "quota/reset");
      await vera.leave();
      await send(`${APP}/quota/unset?resource=count/secrets`, "Remove the limit");
      lacks("the quota", await olga.text(), "secrets");
      await send(`${APP}/quota/reset`, "Reset the quota");
      lacks("the quota", await olga.text(), "own quota", "8Gi");
    },
  };
};
