// Plain requests, with headers that `fetch` would not let a test choose.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";

import { TIMEOUT_MS, eventually } from "./programs.js";

/** @import { IncomingMessage, OutgoingHttpHeaders } from "node:http" */

/** The headers that ask for a WebSocket. */
export const HANDSHAKE = {
  connection: "Upgrade",
  upgrade: "websocket",
  "sec-websocket-version": "13",
  "sec-websocket-key": btoa("sixteen bytes..."),
};

/**
 * Like `sendOnce`, but repeats a request on which a server has given up, as it does when the machine stalls.
 * @param {Parameters<typeof sendOnce>} args
 */
export function send(...args) {
  return eventually(async () => {
    const response = await sendOnce(...args);
    assert.ok(![408, 499, 503, 504].includes(response.status ?? 0), response.body);
    return response;
  });
}

/**
 * Sends a GET request, or with `json` a POST request, to `path` as seen from the page at `link`.
 * @param {string} link
 * @param {string} path
 * @param {{ json?: object, headers?: OutgoingHttpHeaders }} [options]
 */
export async function sendOnce(link, path, { json, headers } = {}) {
  const options = { method: json ? "POST" : "GET", headers, agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) };
  const sent = request(new URL(path, link), options);
  sent.on("upgrade", (response, socket) => {
    socket.destroy();
    sent.emit("response", response);
  });
  const [response] = /** @type {[IncomingMessage]} */ (await once(sent.end(JSON.stringify(json)), "response"));
  const body = response.statusCode === 101 ? "" : await text(response);
  return { status: response.statusCode, headers: response.headers, body, json: () => JSON.parse(body) };
}
