// A page of an app uses a bucket, by URLs that the AWS SDK has presigned with the variables of the app's instance.
// `tests/node/apps/uploads.rs` has made the apps.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import { DEADLINE, ask, given, mentions, tell } from "./kit/story.js";
import { launch } from "./kit/visitor.js";

const require = createRequire(import.meta.url);
const { GetObjectCommand, PutObjectCommand, S3Client } = require("@aws-sdk/client-s3");
const { createPresignedPost } = require("@aws-sdk/s3-presigned-post");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

Object.assign(process.env, given.variables);
const { AWS_BUCKET: Bucket, AWS_PUBLIC_ENDPOINT: endpoint } = process.env;
const s3 = new S3Client({ endpoint, forcePathStyle: true, requestChecksumCalculation: "WHEN_REQUIRED" });

/** It has what a proxy could rewrite, and so break the signature. */
const KEY = "a folder//größe +1;%2F?.txt";
const CONTENT = "0123456789".repeat(600_000);
const REFUSED = { refused: "TypeError" };

let context, own, other;

/** @param {string} Key @param {object} more further fields of the request */
const toPut = (Key, more = {}) => getSignedUrl(s3, new PutObjectCommand({ Bucket, Key, ...more }));
/** @param {string} Key @param {object} more further fields of the request */
const toGet = (Key, more = {}) => getSignedUrl(s3, new GetObjectCommand({ Bucket, Key, ...more }));

/**
 * What a script of a page gets.
 * @param {import("playwright-core").Page} page
 * @param {string} url
 * @param {RequestInit} options
 * @returns {Promise<{status?: number, etag?: string, body?: string, refused?: string}>}
 */
function call(page, url, options = {}) {
  return page.evaluate(async ([url, options]) => {
    try {
      const answer = await fetch(url, { cache: "no-store", ...options });
      return { status: answer.status, etag: answer.headers.get("etag"), body: await answer.text() };
    } catch (error) {
      return { refused: error.name };
    }
  }, [url, options]);
}

/** Like `call`, but the status must be this one. */
async function expect(status, page, url, options = {}) {
  const answer = await call(page, url, options);
  assert.equal(answer.status, status, `${url.split("?")[0]}: ${answer.refused ?? answer.body.slice(0, 500)}`);
  return answer;
}

/** @param {string} url */
async function open(url) {
  const page = await context.newPage();
  page.on("console", (message) => console.error(`  ${message.text().replace(/\?X-Amz-\S*/g, "").slice(0, 300)}`));
  assert.equal((await page.goto(url)).status(), 200);
  return page;
}

await tell({
  async "two apps have a page"() {
    context = await (await launch()).newContext({ ignoreHTTPSErrors: true });
    context.setDefaultTimeout(DEADLINE / 5);
    [own, other] = [await open(given.own), await open(given.other)];
  },

  async "the app's page uploads and downloads"() {
    const headers = { "Content-Type": "text/csv" };
    const url = await toPut(KEY, { ContentType: "text/csv" });
    const { etag } = await expect(200, own, url, { method: "PUT", headers, body: CONTENT });
    assert.match(etag, /^"\w+"$/, "an upload in parts needs it");
    assert.ok((await expect(200, own, await toGet(KEY))).body === CONTENT, "another content comes back");
    assert.equal((await expect(206, own, await toGet(KEY), { headers: { Range: "bytes=3-5" } })).body, "345");
  },

  async "it uploads with a form"() {
    const status = await own.evaluate(async ({ url, fields }) => {
      const body = new FormData();
      for (const [name, value] of Object.entries(fields)) body.append(name, value);
      body.append("file", new Blob(["posted"]));
      return (await fetch(url, { method: "POST", body })).status;
    }, await createPresignedPost(s3, { Bucket, Key: "posted.txt" }));
    assert.equal(status, 204);
    assert.equal((await expect(200, own, await toGet("posted.txt"))).body, "posted");
  },

  async "another origin is refused"() {
    assert.deepEqual(await call(other, await toPut("foreign"), { method: "PUT", body: "foreign" }), REFUSED);
    assert.deepEqual(await call(other, await toGet("posted.txt")), REFUSED);
    await expect(404, own, await toGet("foreign"));
  },

  async "nothing opens without its signature"() {
    const signed = await toGet("posted.txt");
    for (const url of [signed.split("?")[0], signed.replace("posted.txt", "other.txt")]) {
      mentions((await expect(403, own, url)).body, "<Code>AccessDenied</Code>");
    }
  },

  async "the edge itself refuses all but the buckets that serve browsers"() {
    const page = await context.newPage();
    for (const url of [
      `${endpoint}/${Bucket}-longer/any`,
      await toGet("any", { Bucket: given.privateBucket }),
      `${endpoint}/${given.privateBucket}/`,
      `${endpoint}/v2/ListBuckets`,
      `${endpoint}/health`,
    ]) {
      const answer = await page.goto(url);
      assert.deepEqual([answer.status(), await answer.text()], [403, "Forbidden"], url.split("?")[0]);
    }
  },

  async "an uploaded page runs no script, sets no cookie and calls nobody"() {
    const body = `<title>still</title><img src="${given.own}/called"><meta http-equiv="refresh" content="0;${given.own}">
      <script>document.title = "ran"; document.cookie = "planted=1; Domain=${new URL(given.own).host.replace(/^\w+/, "")}"</script>`;
    const headers = { "Content-Type": "text/html" };
    await expect(200, own, await toPut("page.html", { ContentType: "text/html" }), { method: "PUT", headers, body });
    const [page, answered] = [await context.newPage(), new Set()];
    page.on("response", (answer) => answered.add(new URL(answer.url()).origin));
    const sent = (await page.goto(await toGet("page.html"))).headers();
    assert.deepEqual([sent["content-type"], sent["x-content-type-options"], sent.vary], ["text/html", "nosniff", "Origin"]);
    assert.deepEqual(await page.evaluate(() => [document.title, window.origin]), ["still", "null"]);
    assert.deepEqual([await context.cookies(), [...answered]], [[], [endpoint]]);
  },

  async "a link saves a file"() {
    const url = await toGet("posted.txt", { ResponseContentDisposition: 'attachment; filename="saved.txt"' });
    const [download] = await Promise.all([own.waitForEvent("download"), own.evaluate((url) => location.assign(url), url)]);
    assert.deepEqual([download.suggestedFilename(), readFileSync(await download.path(), "utf8")], ["saved.txt", "posted"]);
  },

  async "a list lets both origins in"() {
    await ask("allow");
    for (const page of [other, own]) await expect(200, page, await toPut("listed"), { method: "PUT", body: "listed" });
  },
});
