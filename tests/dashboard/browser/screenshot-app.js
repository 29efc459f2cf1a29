// `make screenshot`: saves the page of the app that `tests/demo` has deployed.

import { eventually, given, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

await tell({
  async "the app's page"() {
    const options = { viewport: { width: 1280, height: 800 }, deviceScaleFactor: 1.25 };
    const owner = await Visitor.of(given.url, options);
    await owner.open(`/apps/${given.app}`);
    await owner.submit("Sign in", { email: given.email, password: given.password });
    await owner.sees("Live", "#stream");
    await eventually("the old instances are gone", async () => !(await owner.text()).includes("Terminating"));
    await owner.page.screenshot({ path: given.path, caret: "initial" });
  },
});
