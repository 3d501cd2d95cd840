// Plans to undo one revision for some keys. A key is skipped if it has a lease, or if its value is no longer the one
// that the revision wrote. `tools/history/tests/undo.json` tests this file and `keystead undo`.

import { readChanges } from "../api/changes.js";
import { readKeys, readRange } from "../api/kv.js";
import { Pager } from "../api/pager.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/**
 * @typedef {object} Step
 * @property {Bytes} key
 * @property {"create" | "update" | "delete" | "later" | "leased" | "work"} action The last three change nothing.
 * @property {Bytes | undefined} value What the key was before the revision.
 * @property {bigint} modRevision What it has now; 0 if it does not exist.
 * @property {bigint} lease What it has now.
 */

/** The web UI undoes a revision in one transaction, and servers allow 128 operations by default. */
export const MAX_KEYS = 100;

/**
 * Whether a key is an item or a claim of a queue, or the record of a job. Its earlier state would repeat or drop work.
 * @param {Bytes} key
 */
export function isWork(key) {
  return /\/\d{18,19}$|#claims\/|__jobs\//.test(key);
}

/** Servers allow 1.5 MiB in a request by default, which leaves room for the rest of the transaction. */
export const MAX_BYTES = 1_500_000;

/**
 * Whether one transaction can write these keys. It has each key twice, because it compares the revisions.
 * @param {{ key: Bytes, value: Bytes | undefined }[]} writes
 */
export function fitsUndo(writes) {
  const bytes = writes.reduce((sum, { key, value = "" }) => sum + 2 * key.length + value.length, 0);
  return writes.length <= MAX_KEYS && bytes <= MAX_BYTES;
}

/**
 * The keys that the deletion of a range would take. Undefined if they are too many or too large for an undo.
 * @param {Range} range
 * @param {AbortSignal} signal
 */
export async function readIfUndoable(range, signal) {
  const pager = new Pager([range], "values");
  /** @type {KeyValue[]} */
  const entries = [];
  while (!pager.done && fitsUndo(entries)) entries.push(...(await pager.next(signal, MAX_KEYS + 1 - entries.length)));
  return fitsUndo(entries) ? entries : undefined;
}

/**
 * The steps for the keys that are not as they were. Undefined if the revision has changed too many.
 * @param {Range} range
 * @param {bigint} revision
 * @param {AbortSignal} signal
 */
export async function planUndo(range, revision, signal) {
  const keys = await touchedKeys(range, revision, signal);
  if (keys.length > MAX_KEYS) return undefined;
  const read = async (/** @type {bigint} */ at) =>
    new Map((await readKeys(keys, signal, at)).map((entry) => [entry.key, entry]));
  const [before, after, now] = [await read(revision - 1n), await read(revision), await read(0n)];
  return keys.flatMap((key) => stepOf(key, before.get(key), after.get(key), now.get(key)) ?? []);
}

/**
 * On etcd, these are the keys that the range had before the revision or after it.
 * @param {Range} range
 * @param {bigint} revision
 * @param {AbortSignal} signal
 */
async function touchedKeys(range, revision, signal) {
  const limit = MAX_KEYS + 1;
  const listing = await readChanges(range, { limit, min_revision: revision, before_revision: revision + 1n }, signal);
  const read = async (/** @type {bigint} */ at) =>
    (await readRange(range, { limit, keys_only: true, revision: at }, signal)).entries;
  const touched = listing?.changes ?? [...(await read(revision - 1n)), ...(await read(revision))];
  return [...new Set(touched.map(({ key }) => key))].sort();
}

/**
 * @param {Bytes} key
 * @param {KeyValue | undefined} before
 * @param {KeyValue | undefined} after
 * @param {KeyValue | undefined} now
 * @returns {Step | undefined}
 */
export function stepOf(key, before, after, now) {
  // On etcd, the caller also passes keys that the revision did not change.
  if (before && before.modRevision === after?.modRevision) return undefined;
  if (before?.value === now?.value) return undefined;
  const step = { key, value: before?.value, modRevision: now?.modRevision ?? 0n, lease: now?.lease ?? 0n };
  if (before?.lease || now?.lease) return { ...step, action: "leased" };
  if (isWork(key)) return { ...step, action: "work" };
  if (now?.value !== after?.value) return { ...step, action: "later" };
  return { ...step, action: !before ? "delete" : now ? "update" : "create" };
}
