// Somebody without a role creates an app, where the installation allows that.

import { Console, email } from "../kit/console.js";
import { given, lacks, mentions } from "../kit/story.js";

export default () => ({
  async "a creator makes an app, and is its admin"() {
    const console = await Console.start("tour_creators", { creators: { teams: ["makers"] } });
    await console.admin("POST /api/workspace/people", { email: email("cleo"), password: given.password });
    await console.admin("POST /api/teams", { name: "makers", members: [email("cleo")] });
    const cleo = await console.visitor("cleo");
    mentions(await cleo.visit("/apps"), "New app", "No apps yet");
    const form = await cleo.visit("/apps/-/new");
    mentions(form, "You become the app's");
    lacks("a creator's form", form, "Inherit");
    await cleo.submit("Create the app", { name: "tour" });
    await cleo.sees("is taken", "[role=alert]");
    await cleo.submit("Create the app", { name: "cleos-own" });
    await cleo.sees("bko-install app deploy -a cleos-own");
    await cleo.open("/tokens");
  },
});
