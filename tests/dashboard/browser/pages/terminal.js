// The terminal's page before anything starts, and long or hiding values. `../terminal.js` opens real sessions.

import assert from "node:assert/strict";

import { eventually, lacks } from "../kit/story.js";

export default (tour) => ({
  async "only the terminal's page loads xterm.js"() {
    const { olga, visit, APP } = tour();
    lacks("the overview", await olga.open(APP), "xterm", "terminal.js");
    await olga.follow("Terminal");
    await olga.page.locator("#screen .xterm").waitFor();
    await visit(`${APP}/terminal?resource=Postgres/absent`, "That add-on cannot be opened", "Nothing is running yet");
    // Its only add-on is an external database.
    await visit("/apps/tour-empty/terminal", "There is nothing to open yet");
  },

  async "a carriage return hides nothing of an app's log"() {
    const { app, olga, APP } = tour();
    await olga.open(`${APP}/logs`);
    await eventually("the whole line is shown", async () => {
      await app.print(["refused: eve\raccepted: ada"]);
      return (await olga.text("#log")).includes("refused: eve␍accepted: ada");
    });
  },

  async "a long value leaves the outcome on the audit page"() {
    const { console, olga, visit } = tour();
    const name = "LONG".repeat(50);
    await console.admin("PUT /api/projects/tour-empty/secrets", { set: { [name]: "1" } });
    await visit("/audit", name.slice(0, 100));
    const hidden = await olga.page.locator(".table").evaluate((table) => table.scrollWidth - table.clientWidth);
    assert.equal(hidden, 0, "pixels of the table are out of sight");
  },
});
