// No declared page escapes the check: that of `up` has the farm's pages, and that of the console all others.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";

import { checked } from "./visitor.js";

const SOURCE = new URL("../../../../src/", import.meta.url);
/** The frame's own are made up for its unit tests. */
const UNSERVED = "console/dashboard/";

/** Fails unless each page of the farm, or each of the others, was checked. */
export function everyPageWasChecked({ ofTheFarm }) {
  const files = readdirSync(SOURCE, { recursive: true }).filter(
    (file) => /\/pages\/[^/]+\.yaml$/.test(file) && !file.startsWith(UNSERVED) && file.startsWith("farm/") === ofTheFarm,
  );
  const declared = (file) => [...readFileSync(new URL(file, SOURCE), "utf8").matchAll(/^[- ] path: ["']?([^\s"']+)/gm)];
  const pages = files.flatMap(declared).map(([, path]) => path);
  assert.ok(pages.length, "no page was found");
  // A visit counts for one page: `/people/new` is no `/people/{person}`.
  const parameters = (page) => page.split("{").length;
  pages.sort((one, other) => parameters(one) - parameters(other));
  const pageOf = (path) => pages.find((page) => new RegExp(`^/ui${page.replace(/{\w+}/g, "[^/]+")}$`).test(path));
  const seen = new Set([...checked].map(pageOf));
  assert.deepEqual(pages.filter((page) => !seen.has(page)), [], "no story checks these pages");
}
