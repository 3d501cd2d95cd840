// Asks a member what fills the store below a prefix, history included. `usage.js` is the fallback, as for etcd.

import { call, failedAs } from "../api/gateway.js";
import { STATUS_POLL_MS } from "./status.js";

/** @import { Usage } from "../api/wire.d.ts" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @typedef {ReturnType<typeof decodeUsage>} Part */
/**
 * @typedef {object} Space
 * @property {boolean} isDone Until then, `total` has only the keys so far.
 * @property {Part} total
 * @property {Part[]} children The largest first.
 * @property {number} measuredMs
 * @property {number} usedBytes Of the whole store.
 * @property {number} quotaBytes 0 if there is none.
 */

/**
 * The value is null if the server cannot measure, or if the user may not read the whole prefix.
 * @param {Bytes} prefix
 * @returns {Source<Space | null>}
 */
export function spaceSource(prefix) {
  return {
    async load({ signal, previous }) {
      if (previous === null) return null;
      try {
        const response = await call("keystead/top/space", { prefix: btoa(prefix) }, signal);
        if (!response.done && previous?.isDone) return previous;
        return {
          isDone: response.done ?? false,
          total: decodeUsage(response.total ?? {}),
          children: (response.children ?? []).map(decodeUsage),
          measuredMs: Date.now() - Number(response.age_ms ?? 0),
          usedBytes: Number(response.used_bytes ?? 0),
          quotaBytes: Number(response.quota_bytes ?? 0),
        };
      } catch (error) {
        if (failedAs(error, "unsupported") || failedAs(error, "denied")) return null;
        throw error;
      }
    },
    outdated: STATUS_POLL_MS,
  };
}

/** @param {Usage} usage */
function decodeUsage(usage) {
  const historyBytes = Number(usage.history_bytes ?? 0);
  return {
    path: atob(usage.path ?? ""),
    isDirectory: usage.is_folder ?? false,
    keys: Number(usage.keys ?? 0),
    versions: Number(usage.versions ?? 0),
    bytes: Number(usage.current_bytes ?? 0) + historyBytes,
    historyBytes,
    mostly: atob(usage.mostly ?? ""),
    mostlyBytes: Number(usage.mostly_bytes ?? 0),
  };
}
