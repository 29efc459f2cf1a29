// A socket.io server with its default transports, which tells each client the name of its instance.
const { Server } = require("socket.io");
const { hostname } = require("node:os");

const server = require("node:http").createServer((_, answer) => answer.end(JSON.stringify({ pod: hostname() })));
new Server(server).on("connection", (socket) => socket.on("who", (answer) => answer(hostname())));
server.listen(process.env.PORT);
