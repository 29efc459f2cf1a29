// A held release shows its report, and goes on when that is accepted. The story gives the verdict.

import assert from "node:assert/strict";

import { email, kubernetes } from "../kit/console.js";
import { eventually } from "../kit/story.js";

const APP = "/apps/trial";
const OBJECTS = "/apis/shpyrd.io/v1alpha1/namespaces/app-trial";
const TABLE = "<b>orders</b>";

/** Makes the rehearsal of v3 before that release. The controller fails it, as it has no backup, and leaves it alone. */
async function foretell() {
  const { apiVersion, kind, metadata } = await kubernetes("GET", `${OBJECTS}/apps/trial`);
  const first = await kubernetes("GET", `${OBJECTS}/releases/trial-v1`);
  const ownerReferences = [{ apiVersion, kind, name: "trial", uid: metadata.uid }];
  await kubernetes("POST", `${OBJECTS}/rehearsals`, {
    apiVersion,
    kind: "Rehearsal",
    metadata: { name: "trial-r1", ownerReferences, labels: first.metadata.labels },
    spec: { app: "trial", number: 1, release: 3, live: 2, candidate: first.spec },
  });
  const own = `${OBJECTS}/rehearsals/trial-r1`;
  await eventually("it has ended", async () => (await kubernetes("GET", own)).status?.phase === "Failed");
  const tables = [{ name: TABLE, rowsBefore: 5000, rowsAfter: 5000, readsBlockedMillis: 4200, rewritten: true }];
  const report = {
    objections: [{ reason: "Lock", message: `${TABLE} was locked too long` }],
    migration: { millis: 4300, exitCode: 0 },
    databases: [{ name: "db", backup: "night", findings: { tables } }],
    checks: [{ live: true, process: "web", passed: true }],
  };
  await kubernetes("PATCH", `${own}/status`, { status: { phase: "Held", report, hint: null } });
}

export default (tour) => ({
  async "a held release is read and accepted"() {
    const { console, olga, visit, send } = tour();
    const app = await console.app("trial");
    await console.admin("POST /api/projects/trial/resources", { kind: "Postgres", name: "db" });
    await app.change("POST bindings", { kind: "Postgres", name: "db" });
    await foretell();
    const deploy = { image: await app.image("2"), rehearse: true };
    const { handle } = await console.admin("POST /api/projects/trial/deploy", deploy);
    await olga.open(`${APP}/changes/${handle}`);
    await olga.sees("The release is on hold");
    await olga.check();
    await visit(APP, "is held by its rehearsal r1", "See rehearsal r1");
    await visit(`${APP}/releases`, "Rehearsals", "Held");
    await visit(`${APP}/rehearsals/1`, `${TABLE} was locked too long`, "starts on the migrated data", "Not checked");
    await visit(`${APP}/releases/3`, "Rehearsal r1 of v3 is held.", "4.2s", "rewritten", "Accept", "Reject");
    assert.deepEqual(await olga.texts("#rehearsal tbody bdi"), [TABLE]);
    await visit(`${APP}/rehearsals/1/reject`, "v3 is cancelled", "Reject v3");
    await send(`${APP}/rehearsals/1/accept`, "Accept and release v3");
    await olga.sees("Live", "#head .state");
    await olga.sees(`by ${email("olga")}`, "#rehearsal");
    await visit(`${APP}/rehearsals/1/accept`, "There is nothing to accept");
    await visit(`${APP}/rehearsals/1/reject`, "There is nothing to reject");
  },
});
