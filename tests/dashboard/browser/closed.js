// People sign in before an app, through Traefik. `tests/node/apps/integrations/firefox.rs` has closed the app.

import assert from "node:assert/strict";

import { eventually, given, lacks, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

const WANTED = `${given.appUrl}/a/b?c=d&e=f`;

let visitor;

/**
 * Asks for the app, and fills the console's form.
 * @param {string} email
 */
async function signIn(email) {
  await visitor.open(WANTED);
  assert.equal(visitor.address.origin, given.url);
  mentions(await visitor.text(), new URL(WANTED).host);
  await visitor.check();
  await visitor.submit("Sign in", { email, password: given.password });
  assert.equal(visitor.address.href, WANTED);
}

/** The app answers with the request that it has got. */
async function isNamed() {
  const { headers } = JSON.parse(await visitor.text("body"));
  assert.deepEqual(headers["X-Shpyrd-Email"], [given.member]);
  lacks("the app's request", String(headers.Cookie), "shpyrd");
}

await tell({
  async "somebody without a role is refused, and signs out"() {
    // The certificates are of the test's own authority.
    visitor = await Visitor.of(given.url, { ignoreHTTPSErrors: true }, [given.appUrl]);
    await signIn(given.stranger);
    mentions(await visitor.text(), `You do not have access to this app as ${given.stranger}`);
    await visitor.check();
    await visitor.follow("Sign out");
    mentions(await visitor.text(), "You are not signed in");
    await visitor.check();
  },

  async "a member comes back to the address that she asked for"() {
    await signIn(given.member);
    await isNamed();
  },

  async "another tab needs no password"() {
    visitor = await visitor.tab();
    await visitor.open(WANTED);
    await isNamed();
  },

  async "signing out at the console closes the app"() {
    await visitor.open(`${given.url}/auth/signout`);
    await visitor.submit("Sign out");
    await eventually("the app leads to the form", async () => {
      await visitor.open(WANTED);
      return visitor.address.pathname === "/auth/signin";
    });
  },
});
