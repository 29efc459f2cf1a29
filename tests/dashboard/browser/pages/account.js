// Somebody who only uses an app finds it, and looks after their own account.

import assert from "node:assert/strict";

import { email } from "../kit/console.js";
import { given, lacks, mentions } from "../kit/story.js";

export default (tour) => ({
  async "an account, and the apps of a user"() {
    const { console } = tour();
    await console.add("uma", "user", "tour");
    const [elsewhere, uma] = [await console.visitor("uma"), await console.visitor("uma")];
    const apps = await uma.visit("/apps");
    mentions(apps, "Apps that you use", "tour");
    lacks("a user's apps", apps, "No app", "tour-empty");
    mentions(await uma.visit("/apps/-/open"), "tour", "1 app");

    mentions(await uma.visit("/"), "An administrator chose your password");

    await uma.open("/tokens/new");
    assert.deepEqual(await uma.texts("main option"), ["No limit: all of your rights", "reader", "user", "All of your projects", "tour"]);
    await uma.submit("Create the token", { name: "the nightly export of everything to the warehouse" });
    mentions(await uma.visit("/account"), email("uma"), "Current session", "Chrome on", "from 127.0.0.1", "the nightly export");
    mentions(await uma.visit("/account/sessions/end-others"), "What will happen");
    await uma.open("/account");
    await uma.navigates(() => uma.page.locator('main a[href$="/end"]').click());
    await uma.check();
    await uma.submit("Sign out the session");
    assert.equal((await elsewhere.fetch("/api/me")).status, 401);
    lacks("the account", await uma.text(), "Sign out all others");

    await uma.visit("/account/password");
    const password = `${given.password}-new`;
    await uma.submit("Change the password", { current: given.password, password, again: password });
    mentions(await uma.text(), "Your password was changed", "1 token is still valid");
    await uma.follow("Sign in again");
    await uma.submit("Sign in", { email: email("uma"), password });
    assert.equal(uma.address.pathname, "/ui/account");
    for (const visitor of [elsewhere, uma]) await visitor.leave();
  },
});
