// An owner requires two-factor authentication. A user sets it up, signs in with it, and changes it.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";

import { Console, email } from "../kit/console.js";
import { given, lacks, mentions } from "../kit/story.js";

/**
 * The code of RFC 6238 that an authenticator app shows.
 * @param {string} key In Base32.
 * @param {number} [stepsAhead] A code works once, so a second one is that of the next step.
 * @returns {string}
 */
function totp(key, stepsAhead = 0) {
  const bits = [...key].map((letter) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(letter).toString(2).padStart(5, "0"));
  const secret = Buffer.from(Array.from(bits.join("").matchAll(/.{8}/g), ([byte]) => parseInt(byte, 2)));
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30_000) + stepsAhead));
  const tag = createHmac("sha1", secret).update(counter).digest();
  return String((tag.readUInt32BE(tag[19] & 15) & 0x7fffffff) % 1e6).padStart(6, "0");
}

export default () => ({
  async "two-factor authentication"() {
    // The requirement holds for everybody, so it gets a console of its own.
    const console = await Console.start("tour_two_factor");
    await console.add("tom", "platform-viewer");
    await console.add("otto", "owner");
    const [otto, tom, { password }] = [await console.visitor("otto"), await console.visitor("tom"), given];
    // An open page reloads itself when the requirement ends its stream, which would interrupt the next visit.
    await tom.page.goto("about:blank");
    await otto.sees("To do", "#setup-two-factor");
    await otto.visit("/people/two-factor");
    await otto.submit("Require two-factor authentication");

    const setUp = async (visitor) => {
      await visitor.submit("Start the setup", { password });
      const key = await visitor.text(".command code");
      const fills = await visitor.page.locator("#qr-code > *").evaluateAll((all) => all.map((it) => getComputedStyle(it).fill));
      assert.deepEqual(fills, ["rgb(255, 255, 255)", "rgb(0, 0, 0)"]);
      await visitor.submit("Turn on", { code: "12345" });
      await visitor.sees("6 digits", "[role=alert]");
      if (visitor === tom) await visitor.check();
      await visitor.submit("Turn on", { code: totp(key) });
      return key;
    };
    await setUp(otto);
    // A reload sends the form again.
    await otto.page.reload();
    mentions(await otto.text(), "It succeeded the first time", "shown only once");
    lacks("the reloaded page", await otto.text(), "expired");
    const home = await otto.tab();
    await home.open("/");
    await home.sees("Done", "#setup-two-factor");
    await home.page.close();
    mentions(await tom.visit("/people"), "Set up two-factor authentication to continue");
    const key = await setUp(tom);
    assert.equal((await tom.texts("#recovery-codes div")).length, 10);
    await tom.follow("I have saved the codes");
    const later = await tom.visit("/account/two-factor/confirm");
    mentions(later, "Two-factor authentication is on", "shown only once", "Generate new recovery codes");
    lacks("the page of the codes", later, "expired");
    await tom.check();

    const phone = await console.visitor("tom");
    assert.equal(phone.address.pathname, "/auth/two-factor");
    await phone.check();
    await phone.submit("Verify", { code: totp(key, 1) });
    mentions(await phone.visit("/account/two-factor"), "Unused recovery codes");

    await otto.open("/people");
    await otto.follow(email("tom"));
    await otto.follow("Reset two-factor");
    await otto.check();
    await otto.submit("Reset two-factor authentication");
    assert.equal((await phone.fetch("/api/me")).status, 401);

    const again = await console.visitor("tom");
    const newKey = await setUp(again);
    await again.visit("/account/two-factor/recovery-codes");
    await again.submit("Generate new codes", { password, code: totp(newKey, 1) });
    await again.check();
    const [code] = await again.texts("#recovery-codes div");
    await again.visit("/account/two-factor/disable");
    await again.submit("Turn it off", { password, code });
    mentions(await again.text(), "Set up two-factor authentication to continue");
    for (const visitor of [otto, tom, phone, again]) await visitor.leave();
  },
});
