// A WebSocket to the watch service. Unlike a streaming request, it takes none of the six connections that a browser
// shares between all tabs of a host.

import { CallError, encodeRequest } from "./gateway.js";
import { session } from "./session.js";

/** @import { WatchResponse } from "./wire.d.ts" */
/** @typedef {{ receive: (response: WatchResponse, sizeBytes: number) => void, fail: (error: Error) => void }} Listener */

/** A socket is replaced after this time, in case a proxy or a firewall has dropped it without a word. */
const MAX_AGE_MS = 5 * 60_000;

export class WatchSocket {
  #socket;
  #expiry;
  /** @type {string[]} */
  #unsent = [];
  /** @type {Set<Listener>} */
  listeners = new Set();
  /** The server checks each new watch against the token with which the socket was opened. */
  token = session.login?.token;
  isClosed = false;

  constructor() {
    const url = new URL("../v3/watch", location.href);
    url.protocol = url.protocol.replace("http", "ws");
    this.#socket = new WebSocket(url, this.token ? ["Bearer", this.token] : []);
    this.#socket.onopen = () => {
      if (this.isClosed) this.#socket.close();
      else for (const message of this.#unsent.splice(0)) this.#socket.send(message);
    };
    this.#socket.onmessage = ({ data }) => this.#receive(String(data));
    this.#socket.onclose = () => this.close();
    this.#expiry = setTimeout(() => this.close(), MAX_AGE_MS);
  }

  /** @param {object} request */
  send(request) {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(encodeRequest(request));
    else if (!this.isClosed) this.#unsent.push(encodeRequest(request));
  }

  /** Fails all listeners. */
  close(reason = "the connection for watches was closed") {
    this.isClosed = true;
    clearTimeout(this.#expiry);
    // Browsers log an error if a socket is closed during its handshake, so `onopen` closes that one.
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.close();
    for (const listener of this.listeners) listener.fail(new CallError("unavailable", reason));
    this.listeners.clear();
  }

  /** @param {string} message */
  #receive(message) {
    /** @type {unknown} */
    const parsed = JSON.parse(message);
    const { result, error } = /** @type {{ result?: WatchResponse, error?: { message?: string } }} */ (parsed);
    // The refusal of a new watch does not say which one is meant. Its usual cause is an expired token.
    if (!result || (result.created && result.canceled)) this.close(result?.cancel_reason ?? error?.message);
    else for (const listener of this.listeners) listener.receive(result, message.length);
  }
}
