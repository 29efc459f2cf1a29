import { createRequire } from "node:module";

// Only `require` heeds NODE_PATH.
const require = createRequire(import.meta.url);
const globals = require("globals");

export default [
  require("@eslint/js").configs.recommended,
  { files: ["src/console/dashboard/assets/**"], languageOptions: { globals: globals.browser } },
  { files: [".github/actions/**"], languageOptions: { globals: globals.nodeBuiltin } },
  // A test in a browser has functions that run in the page.
  { files: ["tests/dashboard/**"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
