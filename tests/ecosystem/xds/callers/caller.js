// The same as caller.py, with grpc-js.

const { readFileSync } = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const grpc = require("@grpc/grpc-js");

/** @param {string} target */
function connect(target) {
  const { createSsl, createInsecure } = grpc.credentials;
  return new grpc.Client(target, target === "xds:///orders" ? createSsl(readFileSync("orders.crt")) : createInsecure());
}

/**
 * @param {grpc.Client} client
 * @returns {Promise<string>}
 */
function call(client) {
  // A short StringValue is a tag, a length and the text.
  const decode = (/** @type {Buffer} */ message) => message.subarray(2).toString();
  const options = { deadline: Date.now() + 60_000 };
  return new Promise((resolve) => {
    client.makeUnaryRequest("/test.Backend/Name", Buffer.from, decode, "", options, (error, name) =>
      resolve(name ?? `failed: ${JSON.stringify(error?.message)}`),
    );
  });
}

async function main() {
  require("@grpc/grpc-js-xds").register();
  const clients = new Map(process.argv.slice(2).map((target) => [target, connect(target)]));
  for (;;) {
    for (const [target, client] of clients) {
      console.log(target, await call(client));
      await setTimeout(10);
    }
  }
}

main();
