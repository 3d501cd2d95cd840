// Watches keys. All watches of a tab share one socket. A watch never resumes: after any failure, a compaction included,
// its caller reads the keys again and starts a new one.

import { CallError } from "./gateway.js";
import { decodeKeyValue } from "./kv.js";
import { encodeRange, keyRange } from "./ranges.js";
import { session } from "./session.js";
import { WatchSocket } from "./socket.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @import { KeyValue } from "./kv.js" */
/** @import { Range } from "./ranges.js" */
/** @import { Listener } from "./socket.js" */

/** A watch fails if it brings more in one second. Reading the keys again from time to time is then cheaper. */
const MAX_BYTES_PER_SECOND = 512 * 1024;

/** How often a replay asks whether it has caught up. etcd ignores the question until it has. */
const PROGRESS_INTERVAL_MS = 200;

/** @type {WatchSocket | undefined} */
let shared;
let lastId = 0;

/**
 * Passes on the changes after `revision`, until `take` returns true or the signal aborts.
 * @param {Range[]} ranges
 * @param {bigint} revision
 * @param {AbortSignal} signal
 * @param {(changes: KeyValue[]) => boolean} take By default, the first change ends the watch.
 */
export async function watch(ranges, revision, signal, take = () => true) {
  if (!shared || shared.isClosed || shared.token !== session.login?.token) {
    closeWatches();
    shared = new WatchSocket();
  }
  const socket = shared;
  const ids = ranges.map((range) => {
    const watch_id = String(++lastId);
    socket.send({ create_request: { ...encodeRange(range), watch_id, start_revision: revision + 1n, fragment: true } });
    return watch_id;
  });
  let [second, bytes] = [0, 0];
  try {
    await listen(socket, signal, (response, sizeBytes) => {
      if (!ids.includes(response.watch_id ?? "")) return false;
      if (response.canceled) throw new CallError("compacted", "the server cancelled the watch");
      if (!response.events) return false;
      if (take(response.events.map(({ kv }) => decodeKeyValue(kv)))) return true;
      const now = Math.floor(performance.now() / 1000);
      [second, bytes] = [now, (now === second ? bytes : 0) + sizeBytes];
      if (bytes > MAX_BYTES_PER_SECOND) throw new CallError("too large", "the keys change too quickly");
      return false;
    });
  } finally {
    for (const watch_id of ids) socket.send({ cancel_request: { watch_id } });
  }
}

/** Fails all watches. A frozen member does not close its sockets. */
export function closeWatches() {
  shared?.close();
}

/**
 * Passes on the changes of a key from `revision` until now, deletions included. If that revision is compacted, it
 * returns the oldest one that is not.
 * @param {Bytes} key
 * @param {bigint} revision
 * @param {AbortSignal} signal
 * @param {(change: KeyValue) => void} take
 */
export async function replay(key, revision, signal, take) {
  // The server reports progress for a whole socket, so other watches would delay the report.
  const socket = new WatchSocket();
  socket.send({ create_request: { ...encodeRange(keyRange(key)), start_revision: revision, fragment: true } });
  const asking = setInterval(() => socket.send({ progress_request: {} }), PROGRESS_INTERVAL_MS);
  let oldest = 0n;
  try {
    await listen(socket, signal, (response) => {
      for (const { kv } of response.events ?? []) take(decodeKeyValue(kv));
      oldest = BigInt(response.compact_revision ?? 0);
      return !response.created && !response.events;
    });
    return oldest || undefined;
  } finally {
    clearInterval(asking);
    socket.close();
  }
}

/**
 * Forwards the responses until `isLast` returns true or the signal aborts.
 * @param {WatchSocket} socket
 * @param {AbortSignal} signal
 * @param {(...received: Parameters<Listener["receive"]>) => boolean} isLast
 * @returns {Promise<void>}
 */
function listen(socket, signal, isLast) {
  return new Promise((resolve, reject) => {
    const end = (/** @type {Error | undefined} */ error) => {
      socket.listeners.delete(listener);
      if (error) reject(error);
      else resolve();
    };
    /** @type {Listener} */
    const listener = {
      receive(response, sizeBytes) {
        try {
          if (isLast(response, sizeBytes)) end(undefined);
        } catch (error) {
          end(/** @type {Error} */ (error));
        }
      },
      fail: end,
    };
    socket.listeners.add(listener);
    if (signal.aborted) end(undefined);
    else signal.addEventListener("abort", () => end(undefined));
  });
}
