// Every page loads this, and works without it.

import { announce, localise } from "./page.js";

localise(document);

document.addEventListener("click", async ({ target }) => {
  const button = target instanceof Element ? target.closest("[data-copy]") : null;
  if (!button) return;
  const text = button.getAttribute("data-copy") ?? "";
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // A page without HTTPS has no clipboard, and a browser may refuse it.
    prompt("Copy this:", text);
    return;
  }
  announce("Copied.");
  button.classList.add("good");
  setTimeout(() => button.classList.remove("good"), 1500);
});

const indicator = document.getElementById("stream");
if (indicator) (await import("./stream.js")).watch(indicator);
