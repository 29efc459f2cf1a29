// A developer finds the causes of past faults on the log page. `tests/node/apps/causes.rs` has planted them.

import { given, mentions, tell } from "./kit/story.js";
import { Visitor } from "./kit/visitor.js";

/** @type {Visitor} */
let dana;

/** PostgreSQL puts two spaces after a line's severity. @param {string} text */
const squeezed = (text) => text.replace(/\s+/g, " ");

await tell({
  async "the last hour has every cause"() {
    // The certificate is of the test's own authority.
    dana = await Visitor.of(given.url, { ignoreHTTPSErrors: true });
    await dana.open(`/apps/${given.app}/logs`);
    await dana.submit("Sign in", { email: given.email, password: given.password });
    await dana.follow("Last hour");
    const log = squeezed(await dana.text());
    for (const [, texts] of given.causes) mentions(log, ...texts.map(squeezed));
    await dana.check();
  },

  async "a crash links to the stored logs of its time"() {
    await dana.open(`/apps/${given.app}`);
    const link = await dana.page.locator("#exits tr", { hasText: "code 3" }).locator("a").getAttribute("href");
    await dana.page.goto(new URL(link ?? "", dana.address).href);
    mentions(await dana.text(), "Stored logs", "FATAL: invoice 4711 has no customer");
  },

  async "each source has its own causes"() {
    for (const [source, texts] of given.causes) {
      await dana.open(`/apps/${given.app}/logs?since=1h&of=${source}`);
      mentions(squeezed(await dana.text()), ...texts.map(squeezed));
    }
  },
});
