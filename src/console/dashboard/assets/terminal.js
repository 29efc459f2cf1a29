// The page of the terminal: its form, its keys and its screen. Only sending the form starts anything.

import { FitAddon } from "./addon-fit.mjs";
import { Backlog } from "./terminal-backlog.js";
import { Session } from "./terminal-session.js";
import { Terminal } from "./xterm.mjs";

/** Undoes all that a program has set. Unlike `Terminal.reset`, it waits for the output before it. */
const RESET = "\x1bc\x1b[?25h";

/**
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} kind
 */
function find(selector, kind) {
  const element = document.querySelector(selector);
  if (element instanceof kind) return element;
  throw new Error(`the page lacks ${selector}`);
}

/**
 * Shows a message of the API as a sentence, with what stands in backticks as code.
 * @param {Element} element
 * @param {string} message
 */
function write(element, message) {
  const sentence = message.replace(/^[a-z](?=[a-z']*[ ,:;])/, (first) => first.toUpperCase()).replace(/[^.]$/, "$&.");
  const code = (/** @type {string} */ text) => Object.assign(document.createElement("code"), { textContent: text });
  element.replaceChildren(...sentence.split(/`([^`]*)`/).map((part, at) => (at % 2 ? code(part) : part)));
}

/** @param {HTMLElement} screen */
function run(screen) {
  const [target, command] = [find("#target", HTMLSelectElement), find("#command", HTMLInputElement)];
  const [start, stop] = [find("#start", HTMLButtonElement), find("#stop", HTMLButtonElement)];
  const [outcome, failure] = [find("#outcome", HTMLElement), find("#problem", HTMLElement)];
  const screenReader = find("#screen-reader", HTMLInputElement);
  const terminal = new Terminal({
    fontFamily: getComputedStyle(command).fontFamily,
    fontSize: 13,
    scrollback: 5000,
    minimumContrastRatio: 4.5,
    screenReaderMode: screenReader.checked,
    theme: { background: "#0e0e12", foreground: "#ececf1", selectionBackground: "#5d58f080" },
  });
  const [fit, backlog] = [new FitAddon(), new Backlog(terminal)];
  const size = () => ({ columns: terminal.cols, rows: terminal.rows });
  const chosen = () => target.selectedOptions[0].dataset;
  /** @type {Session | undefined} */
  let session;

  function showForm() {
    const [runs, takesCommand] = [session !== undefined, "takesCommand" in chosen()];
    find("#command-field", HTMLElement).hidden = !takesCommand;
    command.disabled = runs || !takesCommand;
    target.disabled = start.disabled = start.hidden = runs;
    stop.hidden = !runs;
  }

  function showOutcome(/** @type {string} */ text, tone = "") {
    outcome.textContent = text;
    outcome.className = tone;
  }

  function begin() {
    const { address = "", instance } = chosen();
    const url = new URL(address, location.href);
    url.protocol = url.protocol.replace("http", "ws");
    // The server gives one word with spaces to a shell.
    const words = command.disabled ? [] : [command.value.trim()];
    session = new Session(new WebSocket(url), { command: words, instance, size: size() }, {
      output: (bytes) => backlog.add(bytes),
      notice: (sentence) => backlog.add(`\x1b[2m${sentence.replace(/\p{Cc}/gu, " ")}\x1b[0m\r\n`),
      ready(isTerminal) {
        terminal.options.convertEol = !isTerminal;
        showOutcome(isTerminal ? "Connected." : "Connected. The image has no shell, so what you type is not shown.", "good");
      },
      end,
    });
    backlog.add(RESET);
    failure.hidden = true;
    showOutcome("Starting…", "busy");
    terminal.focus();
    showForm();
  }

  /** @param {import("./terminal-session.js").Ending} ending */
  function end({ exitCode, problem }) {
    // The focus stays in the terminal, so a key that was meant for the program does not start it again.
    if (document.activeElement === stop) terminal.focus();
    session = undefined;
    showForm();
    if (exitCode === undefined) showOutcome(problem ? "Not connected." : "Stopped.");
    else showOutcome(`Exited with code ${exitCode}.`, exitCode === 0 ? "good" : "bad");
    if (!problem) return;
    write(find("#problem b", HTMLElement), problem.error);
    write(find("#problem p", HTMLElement), problem.hint ?? "");
    failure.hidden = false;
  }

  /**
   * Whether a key is for the program. The browser gets the others.
   * @param {KeyboardEvent} event
   */
  function isForTheProgram(event) {
    if (event.key === "Tab") return session !== undefined && !event.shiftKey;
    if (!(event.ctrlKey && event.shiftKey && event.code === "KeyC")) return true;
    event.preventDefault();
    // Unlike the clipboard's API, this works without HTTPS. xterm.js answers it with its selection.
    if (event.type === "keydown") document.execCommand("copy");
    return false;
  }

  terminal.loadAddon(fit);
  terminal.open(screen);
  terminal.textarea?.setAttribute("aria-describedby", "keys");
  terminal.attachCustomKeyEventHandler(isForTheProgram);
  terminal.onData((text) => session?.type(new TextEncoder().encode(text)));
  terminal.onBinary((text) => session?.type(Uint8Array.from(text, (letter) => letter.charCodeAt(0))));
  terminal.onResize(() => session?.resize(size()));
  new ResizeObserver(() => fit.fit()).observe(screen);

  find("#launcher", HTMLFormElement).addEventListener("submit", (event) => {
    event.preventDefault();
    begin();
  });
  stop.addEventListener("click", () => {
    showOutcome("Stopping…", "busy");
    session?.stop();
  });
  target.addEventListener("change", showForm);
  screenReader.addEventListener("change", () => (terminal.options.screenReaderMode = screenReader.checked));
  // Ctrl+W deletes a word in a shell, and closes the tab in a browser.
  addEventListener("beforeunload", (event) => session && event.preventDefault());
  showForm();
}

const screen = document.getElementById("screen");
if (screen) run(screen);
