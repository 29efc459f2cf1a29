import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { test } from "node:test";

const assets = new URL("../../../src/console/dashboard/assets/", import.meta.url);

const ownerOf = (name) => (name.startsWith("terminal") ? "the terminal" : "all pages");
const BUDGETS = [
  ["all pages", ".css", 20_000],
  ["all pages", ".js", 25_000],
  ["the terminal", ".css", 2000],
  ["the terminal", ".js", 15_000],
];

for (const [owner, ending, most] of BUDGETS) {
  test(`the ${ending} files of ${owner} have at most ${most} bytes`, () => {
    const files = readdirSync(assets).filter((name) => name.endsWith(ending) && ownerOf(name) === owner);
    const bytes = files.reduce((sum, name) => sum + statSync(new URL(name, assets)).size, 0);
    assert.ok(bytes > 0 && bytes <= most, `${bytes} bytes`);
  });
}
