import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

const vendor = new URL("../../../src/console/dashboard/vendor/", import.meta.url);
const read = (name) => readFileSync(new URL(name, vendor));
const rows = (name) => String(read(name)).trim().split("\n").map((line) => line.split(/ +/));

test("other people's files are unchanged, and each package has its licence", () => {
  const sums = rows("SHA256SUMS");
  for (const [sum, name] of sums) assert.equal(createHash("sha256").update(read(name)).digest("hex"), sum, name);
  const licences = rows("PACKAGES").map((row) => row.at(-1));
  const known = ["PACKAGES", "SHA256SUMS", ...licences, ...sums.map(([, name]) => name)];
  assert.deepEqual(readdirSync(vendor).sort(), known.sort());
});
