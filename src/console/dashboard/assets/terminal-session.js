// One program at the other end of a WebSocket of the API. Nothing here touches the page.

/** The first byte of a binary message to the server. */
const INPUT = 0;
/** The most input in one message, in bytes. */
export const CHUNK = 32 << 10;
const [CTRL_C, LINE_FEED, RETURN] = [3, 10, 13];

/**
 * @typedef {{columns: number, rows: number}} Size
 * @typedef {{command: string[], instance?: string, size: Size}} Start
 * @typedef {{error: string, hint?: string}} Problem
 * @typedef {{exitCode?: number, problem?: Problem}} Ending One that has neither was stopped.
 * @typedef {object} Listener
 * @property {(bytes: Uint8Array) => void} output
 * @property {(sentence: string) => void} notice
 * @property {(isTerminal: boolean) => void} ready
 * @property {(ending: Ending) => void} end It is called once.
 */

/** A browser does not tell why a WebSocket was refused. */
const REFUSED = {
  error: "the console has not accepted the connection",
  hint: "load the page again to see whether you are signed in and still a developer here. If so, close your other terminals, or ask the operator whether a proxy blocks WebSocket",
};
const LOST = { error: "the connection was lost", hint: "check what the program has done before you start it again" };

export class Session {
  /** @type {"connecting" | "starting" | "terminal" | "stream" | "stopping" | "ended"} */
  #state = "connecting";
  /** @type {Uint8Array[]} */
  #typedAhead = [];
  #socket;
  #size;
  #listener;

  /**
   * @param {WebSocket} socket One that is connecting.
   * @param {Start} start
   * @param {Listener} listener
   */
  constructor(socket, start, listener) {
    this.#socket = socket;
    this.#size = start.size;
    this.#listener = listener;
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      this.#state = "starting";
      this.#say({ start: { ...start, input: "terminal", size: this.#size } });
    };
    socket.onmessage = ({ data }) => {
      if (typeof data === "string") this.#hear(JSON.parse(data));
      else listener.output(new Uint8Array(data).subarray(1));
    };
    socket.onclose = () => {
      if (this.#state === "stopping") this.#end({});
      else this.#end({ problem: this.#state === "connecting" ? REFUSED : LOST });
    };
  }

  /** @param {Uint8Array} bytes */
  type(bytes) {
    if (this.#state === "stopping" || this.#state === "ended") return;
    // Only a terminal turns this key into a signal.
    if (this.#state !== "terminal" && bytes.length === 1 && bytes[0] === CTRL_C) this.stop();
    else if (this.#state === "terminal") this.#send(bytes);
    else if (this.#state === "stream") this.#send(bytes.map((byte) => (byte === RETURN ? LINE_FEED : byte)));
    else this.#typedAhead.push(bytes);
  }

  /** @param {Size} size */
  resize(size) {
    this.#size = size;
    if (this.#state === "terminal") this.#say({ resize: size });
  }

  /** Asks the server to end the program. The second time, it does not wait for that. */
  stop() {
    if (this.#state === "connecting" || this.#state === "stopping") this.#end({});
    if (this.#state === "ended") return;
    this.#state = "stopping";
    this.#say("cancel");
  }

  /**
   * @param {{event?: {notice?: string, step?: string, warning?: string}, ready?: {input: string},
   *   end?: {exitCode: number, error?: string}, problem?: Problem}} message
   */
  #hear({ event, ready, end, problem }) {
    const sentence = event?.notice ?? event?.step ?? event?.warning;
    if (sentence) this.#listener.notice(sentence);
    if (ready && this.#state === "starting") {
      this.#state = ready.input === "terminal" ? "terminal" : "stream";
      this.#listener.ready(this.#state === "terminal");
      // The window may have changed while the program was starting.
      this.resize(this.#size);
      for (const bytes of this.#typedAhead.splice(0)) this.type(bytes);
    }
    if (end) this.#end({ exitCode: end.exitCode, problem: end.error ? { error: end.error } : undefined });
    if (problem) this.#end(this.#state === "stopping" ? {} : { problem });
  }

  /** @param {Uint8Array} bytes */
  #send(bytes) {
    for (let at = 0; at < bytes.length; at += CHUNK) {
      this.#socket.send(Uint8Array.of(INPUT, ...bytes.subarray(at, at + CHUNK)));
    }
  }

  /** @param {unknown} message */
  #say(message) {
    this.#socket.send(JSON.stringify(message));
  }

  /** @param {Ending} ending */
  #end(ending) {
    if (this.#state === "ended") return;
    this.#state = "ended";
    this.#socket.close();
    this.#listener.end(ending);
  }
}
