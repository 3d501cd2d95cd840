// Lists the changes of keys with their times and authors. Only Keystead has this call.

import { call } from "./gateway.js";
import { encodeRange } from "./ranges.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Range } from "./ranges.js" */
/** @import * as wire from "./wire.d.ts" */
/**
 * @typedef {object} Author
 * @property {number} timeMs
 * @property {"REQUEST" | "LEASE_REVOKED" | "LEASE_EXPIRED" | "LOAD"} cause
 * @property {string} user
 * @property {string} address
 */
/**
 * @typedef {object} Change
 * @property {bigint} revision
 * @property {number} index Its place among the changes of the revision.
 * @property {Bytes} key
 * @property {boolean} isDeleted
 * @property {bigint} createRevision Of the version that was written or deleted.
 * @property {bigint} lease Likewise.
 * @property {Author | undefined} author
 */

/**
 * The newest changes come first. Undefined if the server does not have the call.
 * @param {Range} range
 * @param {{ limit: number, min_revision?: bigint, before_revision?: bigint, before_index?: bigint }} options
 * @param {AbortSignal} signal
 */
export async function readChanges(range, options, signal) {
  const request = { ...encodeRange(range), ...options, serializable: true };
  const response = await call("keystead/history/changes", request, signal);
  if (!response.revision) return undefined;
  return {
    changes: (response.changes ?? []).map(decodeChange),
    more: response.more ?? false,
    revision: BigInt(response.revision),
    compacted: BigInt(response.compacted ?? 0),
    isEnabled: response.enabled ?? false,
  };
}

/**
 * @param {wire.Change} change
 * @returns {Change}
 */
function decodeChange({ revision, index = 0, key, deleted = false, create_revision, lease, author }) {
  return {
    revision: BigInt(revision),
    index,
    key: atob(key),
    isDeleted: deleted,
    createRevision: BigInt(create_revision ?? 0),
    lease: BigInt(lease ?? 0),
    author: author && {
      timeMs: Number(author.time_ms ?? 0),
      cause: author.cause ?? "REQUEST",
      user: author.user ?? "",
      address: author.address ?? "",
    },
  };
}
