// A private repository is connected from the page Deploy, and its token is listed and removed.

import { once } from "node:events";
import { createServer } from "node:http";

import { lacks, mentions } from "../kit/story.js";

const TOKEN = "canary-git-token-of-the-tour";

/** A Git server that has only the first answer of a fetch, for one token. */
async function gitServer() {
  const server = createServer((request, response) => {
    const isRight = request.headers.authorization === `Basic ${btoa(`x-access-token:${TOKEN}`)}`;
    response.writeHead(isRight ? 200 : 401, { "content-type": "application/x-git-upload-pack-advertisement" }).end();
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `127.0.0.1:${server.address().port}`;
}

export default (tour) => ({
  async "a private repository"() {
    const { visit, link, olga, APP } = tour();
    const host = await gitServer();
    await visit(`${APP}/credentials`, "No credentials yet");
    await visit(`${APP}/credentials/set?kind=registry`, "Token or password");
    await visit(`${APP}/deploy?from=git`, "Is the repository private?");
    await olga.follow("Add a token");
    await olga.submit("Test and save", { address: `http://${host}/acme/shop`, token: "canary-wrong" });
    mentions(await olga.text("[role=alert]"), "rejected this token");
    lacks("the refused form", await olga.page.content(), "canary");
    await olga.check();
    await olga.submit("Test and save", { token: TOKEN });
    await olga.check();
    mentions(await olga.text(), `There is a token for ${host}`);
    mentions(await olga.page.locator("[name=git]").inputValue(), `${host}/acme/shop`);
    await visit(`${APP}/credentials`, host, "Git repositories");
    await visit(await link("/remove"), "What will happen", host);
    await olga.submit("Remove the credential");
    await olga.sees("No credentials yet");
  },
});
