// The protocol's own client on the command line. It starts `bko-install mcp` in this folder, with this environment.
//   list              prints the server's instructions and its tools
//   call TOOL [JSON]  prints each answer as a line of JSON, and exits with 1 if the last is an error
const { Client } = require("@modelcontextprotocol/client");
const { StdioClientTransport } = require("@modelcontextprotocol/client/stdio");

/**
 * A handle ends with its server, so this calls `wait` until the work has ended. The client keeps its default timeout,
 * and fails as an agent's would if a tool answers too late.
 * @param {Client} client @param {string} name @param {Record<string, unknown>} input
 * @returns {Promise<number>} the exit code
 */
async function call(client, name, input) {
  const { content, structuredContent: answer, isError } = await client.callTool({ name, arguments: input });
  console.log(content.map((part) => part.text).join("\n"));
  if (answer?.state === "running") return call(client, "wait", { handle: answer.handle });
  return isError ? 1 : 0;
}

/** @param {string[]} words @returns {Promise<number>} the exit code */
async function main([verb, name, input = "{}"]) {
  if (verb !== "list" && !(verb === "call" && name)) throw new Error("usage: list | call TOOL [JSON]");
  const client = new Client({ name: "tests", version: "1" });
  await client.connect(new StdioClientTransport({ command: "bko-install", args: ["mcp"], env: process.env }));
  try {
    if (verb === "call") return await call(client, name, JSON.parse(input));
    const { tools } = await client.listTools();
    console.log(JSON.stringify({ instructions: client.getInstructions(), tools }));
    return 0;
  } finally {
    await client.close();
  }
}

main(process.argv.slice(2)).then(
  (code) => (process.exitCode = code),
  (error) => {
    console.error(String(error));
    process.exitCode = 2;
  },
);
