// An author publishes a post with a picture in WordPress, or a reader finds that post.
// `tests/node/apps/stacks/wordpress.rs` has deployed the site. Without a password, only the reader comes.

import assert from "node:assert/strict";

import { DEADLINE, endings, eventually, given, tell } from "./kit/story.js";
import { launch } from "./kit/visitor.js";

const TITLE = "A day at the lake";
const PICTURE = { width: 400, height: 240 };

let browser, page;

/** Opens a page without cookies, and prints what it shows if the story fails. */
async function newVisitor() {
  browser ??= await launch();
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  context.setDefaultTimeout(DEADLINE);
  const opened = await context.newPage();
  opened.on("response", (answer) => {
    if (answer.status() >= 400) console.error(`  ${answer.status()} ${answer.url().slice(0, 200)}`);
  });
  endings.push(async (failed) => {
    if (failed) console.error(`${opened.url()} shows:\n${(await opened.innerText("body")).slice(0, 2000)}`);
  });
  return opened;
}

/** Returns a PNG file. */
async function drawPicture() {
  const drawing = await browser.newPage({ viewport: PICTURE });
  await drawing.setContent('<body style="background: linear-gradient(skyblue, navy)">');
  const buffer = await drawing.screenshot();
  await drawing.close();
  return { name: "lake.png", mimeType: "image/png", buffer };
}

const author = {
  async "the author signs in"() {
    page = await newVisitor();
    await page.goto(`${given.url}/wp-login.php?redirect_to=/wp-admin/post-new.php`);
    // The page moves the focus by itself, and would take it away from the password.
    await page.locator("#user_login:focus").fill("admin");
    await page.locator("#user_pass").fill(given.password);
    await page.locator("#wp-submit").click();
    await page.getByRole("dialog").getByRole("button", { name: "Close" }).click();
  },

  async "the author writes a title and uploads a picture"() {
    const picture = await drawPicture();
    await page.getByRole("textbox", { name: "Add title" }).fill(TITLE);
    await page.getByRole("button", { name: "Toggle block inserter" }).click();
    await page.getByRole("option", { name: "Image", exact: true }).click();
    await page.locator(".wp-block-image input[type=file]").setInputFiles(picture);
    await page.locator('.wp-block-image img[src*="/uploads/"]').waitFor();
  },

  async "the author publishes the post"() {
    await page.locator(".editor-post-publish-panel__toggle").click();
    await page.locator(".editor-post-publish-panel .editor-post-publish-button").click();
    await page.getByText("is now live").waitFor();
  },
};

const reader = {
  async "a reader sees the post and its picture"() {
    page = await newVisitor();
    assert.equal((await page.goto(given.url)).status(), 200);
    await page.getByRole("link", { name: TITLE }).click();
    await page.waitForURL(/\?p=\d+/);
    const picture = page.locator('.wp-block-image img[src*="/uploads/"]');
    await picture.scrollIntoViewIfNeeded();
    await eventually("the picture has loaded", () => picture.evaluate((image) => image.complete));
    const size = await picture.evaluate((image) => ({ width: image.naturalWidth, height: image.naturalHeight }));
    assert.deepEqual(size, PICTURE);
  },
};

await tell(given.password ? { ...author, ...reader } : reader);
