// Twenty socket.io clients with the default transports, each with cookies of its own. Prints a JSON list that has the
// name of the instance, or the error, of each.
const { io } = require("socket.io-client");
const { setTimeout: pause } = require("node:timers/promises");

/** @returns {Promise<{pod?: string, error?: string}>} */
function visit() {
  const socket = io(process.env.URL, { withCredentials: true, forceNew: true, reconnection: false });
  const talk = async () => {
    await new Promise((connected) => socket.on("connect", connected));
    let pod;
    for (let round = 0; round < 5 || socket.io.engine.transport.name !== "websocket"; round++) {
      if (round === 200) throw new Error("it has not moved to a WebSocket");
      pod = await socket.timeout(20_000).emitWithAck("who");
      await pause(50);
    }
    return { pod };
  };
  const failure = new Promise((_, fail) => socket.on("connect_error", fail).on("disconnect", fail));
  return Promise.race([talk(), failure]).catch((error) => ({ error: String(error) }));
}

Promise.all(Array.from({ length: 20 }, visit)).then((all) => {
  console.log(JSON.stringify(all));
  process.exit();
});
