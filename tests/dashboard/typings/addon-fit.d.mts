// What we use of it. The package's own typings can only be read in a `node_modules`.
import { Terminal } from "@xterm/xterm";

export class FitAddon {
  activate(terminal: Terminal): void;
  dispose(): void;
  fit(): void;
}
