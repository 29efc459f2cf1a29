// The page of a release shows its restore points, and leads back to them. The story writes the points.

import { kubernetes } from "../kit/console.js";
import { eventually, mentions } from "../kit/story.js";

const STATUS = "/apis/shpyrd.io/v1alpha1/namespaces/app-tour/releases/tour-v2/status";

export default (tour) => ({
  async "the restore points of a release"() {
    const { olga, APP, visit, link } = tour();
    const restorePoints = [
      { database: "main", time: "2026-03-01T14:30:00.250000Z" },
      { database: "other", missing: "it was not ready" },
    ];
    await kubernetes("PATCH", STATUS, { status: { restorePoints } });
    await eventually("the page has them", async () => (await olga.get(`${APP}/releases/2`)).includes("Restore points"));
    await visit(`${APP}/releases/2`, "from the write-ahead log", "None: it was not ready");
    await visit(await link("/releases/2/restore"), "What will happen", "variables of v1");
    const asks = await olga.page.locator("select[name=config]").count();
    await olga.submit("Roll back code and data", asks ? { config: "keep" } : {});
    mentions((await olga.texts("[role=alert]")).join(), "no database was created");
  },
});
