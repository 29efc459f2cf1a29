// Every page loads this, and works without it.

import { announce, localise } from "./page.js";
import { withZone } from "./rules.js";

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

// The server ignores a repeat, but a page that shows a secret once would be lost to a second click.
document.addEventListener("submit", ({ target, submitter }) => {
  if (!(target instanceof HTMLFormElement && target.method === "post" && submitter instanceof HTMLButtonElement)) return;
  // A button that is disabled during this event would not send its own value.
  setTimeout(() => (submitter.disabled = true));
  // The visitor may stop the request, or come back to this page.
  setTimeout(() => (submitter.disabled = false), 15_000);
});

// A browser may keep a page for Back. Its forms then get a new id, or the server would take a new click for a repeat.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  for (const input of document.querySelectorAll("input")) if (input.name === "form-token") input.value += "+";
});

document.addEventListener("submit", () => {
  for (const input of document.querySelectorAll("input")) if ("time" in input.dataset) input.value = withZone(input.value);
});

const indicator = document.getElementById("stream");
if (indicator) (await import("./stream.js")).watch(indicator);
