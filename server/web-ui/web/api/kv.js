// Reads and changes keys. Reads are serializable: they cost the leader nothing, and still work without a quorum.
// Every change is a transaction that compares revisions first.

import { call } from "./gateway.js";
import { encodeRange, keyRange } from "./ranges.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Range } from "./ranges.js" */
/** @import * as wire from "./wire.d.ts" */
/**
 * @typedef {object} KeyValue
 * @property {Bytes} key
 * @property {Bytes} value
 * @property {bigint} createRevision
 * @property {bigint} modRevision
 * @property {bigint} version 0 in the event of a deletion.
 * @property {bigint} lease 0 for none.
 */
/** @typedef {{ applied: boolean, current: KeyValue | undefined, revision: bigint }} Outcome `current` was in the way. */

/** The reads in one transaction. Servers allow 128 by default. */
const READS_PER_TXN = 32;

/**
 * @param {wire.KeyValue} kv
 * @returns {KeyValue}
 */
export function decodeKeyValue(kv) {
  return {
    key: atob(kv.key),
    value: atob(kv.value ?? ""),
    createRevision: BigInt(kv.create_revision ?? 0),
    modRevision: BigInt(kv.mod_revision ?? 0),
    version: BigInt(kv.version ?? 0),
    lease: BigInt(kv.lease ?? 0),
  };
}

/**
 * @param {Range} range
 * @param {{ limit?: number, keys_only?: boolean, revision?: bigint }} options
 * @param {AbortSignal} signal
 */
export async function readRange(range, options, signal) {
  const response = await call("kv/range", { ...encodeRange(range), ...options, serializable: true }, signal);
  return {
    entries: (response.kvs ?? []).map(decodeKeyValue),
    more: response.more ?? false,
    count: Number(response.count ?? 0),
    revision: BigInt(response.header?.revision ?? 0),
  };
}

/**
 * Reads a key as it was at `revision`, or as it is.
 * @param {Bytes} key
 * @param {AbortSignal} signal
 */
export async function readKey(key, signal, revision = 0n) {
  const page = await readRange(keyRange(key), { revision }, signal);
  return { entry: page.entries.at(0), revision: page.revision };
}

/**
 * Reads those of the keys that exist, or that existed at `revision`.
 * @param {Bytes[]} keys
 * @param {AbortSignal} signal
 */
export async function readKeys(keys, signal, revision = 0n) {
  const { responses } = await readMany(keys.map(keyRange), { revision }, signal);
  return responses.flatMap((response) => (response.kvs ?? []).map(decodeKeyValue));
}

/**
 * Reads the keys that were created first in each range.
 * @param {Range[]} ranges
 * @param {{ limit: number, keys_only: boolean }} options
 * @param {AbortSignal} signal
 */
export async function readOldest(ranges, options, signal) {
  const { responses } = await readMany(ranges, { ...options, sort_target: "CREATE", sort_order: "ASCEND" }, signal);
  return responses.flatMap((response) => (response.kvs ?? []).map(decodeKeyValue));
}

/**
 * Counts the keys of each range.
 * @param {Range[]} ranges
 * @param {AbortSignal} [signal]
 */
export async function countKeys(ranges, signal) {
  const { responses, revision } = await readMany(ranges, { count_only: true }, signal);
  const counts = responses.map((response) => Number(response.count ?? 0));
  return { counts, total: counts.reduce((sum, count) => sum + count, 0), revision };
}

/**
 * @param {Range[]} ranges
 * @param {object} options
 * @param {AbortSignal | undefined} signal
 */
async function readMany(ranges, options, signal) {
  const reads = ranges.map((range) => ({ request_range: { ...encodeRange(range), ...options, serializable: true } }));
  const responses = [];
  let revision = 0n;
  for (let first = 0; first < reads.length; first += READS_PER_TXN) {
    const response = await call("kv/txn", { success: reads.slice(first, first + READS_PER_TXN) }, signal);
    responses.push(...(response.responses ?? []).map((result) => result.response_range ?? {}));
    revision ||= BigInt(response.header?.revision ?? 0);
  }
  return { responses, revision };
}

/**
 * Fails unless the user may read the range. The server checks both branches of a transaction, and runs the empty one.
 * @param {Range} range
 * @param {AbortSignal} signal
 */
export function checkReadable(range, signal) {
  return call("kv/txn", { failure: [{ request_range: { ...encodeRange(range), serializable: true } }] }, signal);
}

/**
 * Writes a value if the key is still as it was shown. The key keeps its lease.
 * @param {Bytes} key
 * @param {Bytes} value
 * @param {KeyValue | undefined} shown Undefined if the key must not exist.
 */
export function putIfUnchanged(key, value, shown) {
  const put = { key: btoa(key), value: btoa(value), ignore_lease: shown !== undefined };
  return changeKey(key, shown?.modRevision ?? 0n, { request_put: put });
}

/**
 * @param {KeyValue} shown
 * @param {KeyValue[]} required Other keys that must not have been deleted.
 */
export function deleteIfUnchanged({ key, modRevision }, required) {
  const exist = required.map((it) => ({
    key: btoa(it.key),
    target: "CREATE",
    result: "EQUAL",
    create_revision: it.createRevision,
  }));
  return changeKey(key, modRevision, { request_delete_range: { key: btoa(key) } }, exist);
}

/**
 * Deletes a range unless one of its keys was created or changed after `revision`. Returns undefined if one was.
 * Otherwise `written` is the revision of the deletion, unless no key was left.
 * @param {Range} range
 * @param {bigint} revision
 */
export async function deleteRangeIfUnchanged(range, revision) {
  const response = await call("kv/txn", {
    compare: [{ ...encodeRange(range), target: "MOD", result: "LESS", mod_revision: revision + 1n }],
    success: [{ request_delete_range: encodeRange(range) }],
  });
  if (!response.succeeded) return undefined;
  const deleted = Number(response.responses?.[0]?.response_delete_range?.deleted ?? 0);
  return { deleted, written: deleted > 0 ? BigInt(response.header?.revision ?? 0) : undefined };
}

/**
 * Puts and deletes keys in one transaction, if each still has its revision. Returns whether it did.
 * @param {{ key: Bytes, value: Bytes | undefined, modRevision: bigint }[]} writes No value deletes the key.
 */
export async function writeAllIfUnchanged(writes) {
  const response = await call("kv/txn", {
    compare: writes.map((it) => ({ key: btoa(it.key), target: "MOD", result: "EQUAL", mod_revision: it.modRevision })),
    success: writes.map(({ key, value }) =>
      value === undefined
        ? { request_delete_range: { key: btoa(key) } }
        : { request_put: { key: btoa(key), value: btoa(value) } },
    ),
  });
  return response.succeeded ?? false;
}

/**
 * @param {Bytes} key
 * @param {bigint} modRevision
 * @param {object} change
 * @param {object[]} conditions Further comparisons.
 * @returns {Promise<Outcome>}
 */
async function changeKey(key, modRevision, change, conditions = []) {
  const response = await call("kv/txn", {
    compare: [{ key: btoa(key), target: "MOD", result: "EQUAL", mod_revision: modRevision }, ...conditions],
    success: [change],
    failure: [{ request_range: { key: btoa(key) } }],
  });
  const current = response.responses?.[0]?.response_range?.kvs?.[0];
  const revision = BigInt(response.header?.revision ?? 0);
  return { applied: response.succeeded ?? false, current: current && decodeKeyValue(current), revision };
}
