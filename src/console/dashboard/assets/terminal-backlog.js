// Output on its way to the screen. A browser cannot slow a WebSocket down, so a flood loses its oldest part.

/** The most bytes that wait. It is more than the scrollback usually holds, and is drawn within a second. */
export const BACKLOG = 1 << 20;

/** It begins with CAN, which ends an escape sequence that the gap has cut. */
const GAP = "\x18\x1b[0m\r\n\x1b[2m… output is left out here\x1b[0m\r\n";

export class Backlog {
  /** @type {(Uint8Array | string)[]} */
  #waiting = [];
  #size = 0;
  #hasGap = false;
  #isDrawing = false;
  #screen;

  /** @param {{write: (data: Uint8Array | string, done?: () => void) => void}} screen */
  constructor(screen) {
    this.#screen = screen;
  }

  /** @param {Uint8Array | string} output */
  add(output) {
    this.#waiting.push(output);
    this.#size += output.length;
    while (this.#size > BACKLOG && this.#waiting.length > 1) {
      this.#size -= this.#waiting.shift()?.length ?? 0;
      this.#hasGap = true;
    }
    if (!this.#isDrawing) this.#draw();
  }

  #draw() {
    const parts = this.#hasGap ? [GAP, ...this.#waiting] : this.#waiting;
    [this.#waiting, this.#size, this.#hasGap, this.#isDrawing] = [[], 0, false, parts.length > 0];
    parts.forEach((part, at) => this.#screen.write(part, at === parts.length - 1 ? () => this.#draw() : undefined));
  }
}
