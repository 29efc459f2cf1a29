// A console on a real API server, with its people and apps. `tests/cluster/api/dashboard.rs` answers what is asked here.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { ask, endings, eventually, given } from "./story.js";
import { Visitor, checkLog } from "./visitor.js";

export const email = (name) => `${name}@example.org`;

export const kubernetes = (method, path, body) => ask("kubernetes", { method, path, body });

export class Console {
  /** With an empty database. `settings` has the keys that differ from those of the installation. */
  static async start(name, settings = {}) {
    const { url, log } = await ask("console", { name, settings });
    endings.push((hasFailed) => {
      const said = readFileSync(log, "utf8");
      checkLog(said);
      if (hasFailed) console.error(`--- the console ${name}\n${said.slice(-2000)}`);
    });
    return Object.assign(new Console(), { url });
  }

  /** Calls the API with the admin token. `line` is such as `POST /api/teams`. */
  async admin(line, body) {
    const [method, path] = line.split(" ");
    const headers = { authorization: `Bearer ${given.adminToken}`, "content-type": "application/json" };
    const answer = await fetch(this.url + path, { method, headers, body: body && JSON.stringify(body) });
    const text = await answer.text();
    assert.equal(answer.status, 200, `${line} gives ${answer.status}: ${text}`);
    return JSON.parse(text);
  }

  /** Adds a person with a role in a project or on the platform. Returns the path of that grant. */
  async add(name, role, project) {
    await this.admin("POST /api/workspace/people", { email: email(name), password: given.password });
    const grants = project ? `/api/projects/${project}/members` : "/api/workspace/grants";
    return `${grants}/${(await this.admin(`POST ${grants}`, { email: email(name), role })).id}`;
  }

  /** A browser in which a person has signed in through the form. */
  async visitor(name, options) {
    const visitor = await Visitor.of(this.url, options);
    await visitor.open("/");
    await visitor.submit("Sign in", { email: email(name), password: given.password });
    return visitor;
  }

  /** Makes an app whose first release runs. */
  async app(name) {
    const app = new App(this, name);
    await app.kubelet(true);
    await this.admin("POST /api/projects?wait=true", { name });
    await app.change("POST deploy", { image: await app.image("1") });
    return app;
  }
}

export class App {
  constructor(console, name) {
    Object.assign(this, { console, name, namespace: `app-${name}` });
  }

  /** Pushes an image, and returns its name. */
  image(tag) {
    return ask("image", { name: this.name, tag });
  }

  /** Whether new pods become ready. */
  kubelet(isOn) {
    return ask("kubelet", { name: this.name, isOn });
  }

  /** Its instances print these lines, for those who follow them now. */
  print(lines) {
    const time = new Date().toISOString();
    return ask("print", { namespace: this.namespace, text: lines.join(`\n${time} `) });
  }

  /** Makes a change such as `POST rollback`, and returns its handle when it has succeeded. */
  async change(line, body) {
    const path = `/api/projects/${this.name}`;
    const { handle } = await this.console.admin(line.replace(" ", ` ${path}/`), body);
    const ended = await eventually(line, async () => {
      const change = await this.console.admin(`GET ${path}/requests/${handle}/state`);
      return change.hasEnded && change;
    });
    assert.equal(ended.state, "succeeded", JSON.stringify(ended));
    return handle;
  }

  /** Waits for a pod with these labels, and gives its containers a state. */
  async play(labels, phase, state) {
    const pods = `/api/v1/namespaces/${this.namespace}/pods`;
    const find = async () => (await kubernetes("GET", `${pods}?labelSelector=${labels}`)).items[0];
    const { metadata, spec } = await eventually(`a pod with ${labels}`, find);
    const status = ({ name, image }) => ({ name, image, imageID: "", ready: false, restartCount: 0, ...state });
    const body = { status: { phase, containerStatuses: spec.containers.map(status) } };
    await kubernetes("PATCH", `${pods}/${metadata.name}/status`, body);
  }

  /** The instance of a release crashes again and again. The kubelet must be off. */
  crash(release) {
    const [state, lastState] = [{ waiting: { reason: "CrashLoopBackOff" } }, { terminated: { exitCode: 3 } }];
    return this.play(`shpyrd.io/release=${release}`, "Running", { state, lastState, restartCount: 4 });
  }
}
