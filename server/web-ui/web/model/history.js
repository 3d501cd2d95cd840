// A key and its earlier versions. Each version names the revision before which its predecessor can be read. That trail
// ends at the creation of the key; what was before a deletion takes a replay of the store's whole history. Keystead
// needs neither: it lists all versions, with their authors.

import { readChanges } from "../api/changes.js";
import { ignore } from "../api/gateway.js";
import { readKey } from "../api/kv.js";
import { keyRange } from "../api/ranges.js";
import { replay, watch } from "../api/watch.js";

/** @import { Author } from "../api/changes.js" */
/** @import { KeyValue } from "../api/kv.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @typedef {KeyValue & { author?: Author | undefined }} Version */
/**
 * @typedef {object} History
 * @property {Version[]} versions The newest comes first. A deletion has version 0.
 * @property {"more" | "limit" | "created" | "compacted" | "beginning"} end What is before the oldest one.
 * @property {bigint} revision
 * @property {bigint} [compacted] No revision before this one can be read.
 */

/** The most history on one page. */
const KEPT = { versions: 200, bytes: 16 * 1024 * 1024 };

/**
 * A key as it is, or as it was at a revision.
 * @param {Bytes} key
 * @returns {Source<{ entry: KeyValue | undefined, revision: bigint }>}
 */
export function keySource(key, at = 0n) {
  return {
    load: ({ signal }) => readKey(key, signal, at),
    outdated: ({ revision }, { signal }) => watch(at ? [] : [keyRange(key)], revision, signal),
  };
}

/**
 * The newest versions. On etcd, only those since the key was last created.
 * @param {Bytes} key
 * @param {bigint} before Only versions before this revision, unless it is 0.
 * @param {() => number} wanted How many versions to read.
 * @returns {Source<History>}
 */
export function historySource(key, before, wanted) {
  return {
    async load({ signal, previous }) {
      const listed = await listVersions(key, before, wanted(), previous?.versions ?? [], signal);
      if (listed) return listed;
      const known = (/** @type {bigint} */ created, /** @type {bigint} */ version) =>
        previous?.versions.find((entry) => entry.createRevision === created && entry.version === version);
      const { entry, revision } = await readKey(key, signal, before && before - 1n);
      const versions = [];
      let next = entry && (known(entry.createRevision, entry.version) ?? entry);
      while (next) {
        versions.push(next);
        if (next.version === 1n) break;
        if (isTooMuch(versions)) return { versions, end: "limit", revision };
        if (versions.length > wanted()) return { versions, end: "more", revision };
        next =
          known(next.createRevision, next.version - 1n) ??
          (await readKey(key, signal, next.modRevision - 1n).catch(ignore("compacted")))?.entry;
        if (!next) return { versions, end: "compacted", revision, compacted: versions.at(-1)?.modRevision ?? 0n };
      }
      return { versions, end: "created", revision };
    },
    outdated: ({ revision }, { signal }) => watch([keyRange(key)], revision, signal),
  };
}

/**
 * Undefined if the server cannot list changes.
 * @param {Bytes} key
 * @param {bigint} before
 * @param {number} wanted
 * @param {Version[]} known Need not be read again.
 * @param {AbortSignal} signal
 * @returns {Promise<History | undefined>}
 */
async function listVersions(key, before, wanted, known, signal) {
  const listing = await readChanges(keyRange(key), { limit: wanted + 1, before_revision: before }, signal);
  if (!listing) return undefined;
  const { changes, more, compacted, revision } = listing;
  /** @type {Version[]} */
  const versions = [];
  for (const { revision: modRevision, isDeleted, lease, author } of changes) {
    // The version that a compaction has kept is read at the compaction's revision.
    const entry = isDeleted
      ? { key, value: "", createRevision: 0n, modRevision, version: 0n, lease }
      : (known.find((it) => it.modRevision === modRevision) ??
        (await readKey(key, signal, modRevision > compacted ? modRevision : compacted).catch(ignore("compacted")))
          ?.entry);
    if (!entry) return { versions, end: "compacted", revision };
    versions.push({ ...entry, author });
    if (isTooMuch(versions)) return { versions, end: "limit", revision };
  }
  return { versions, end: more ? "more" : compacted > 1n ? "compacted" : "beginning", revision, compacted };
}

/**
 * All versions that the store still has, and the deletions between them.
 * @param {Bytes} key
 * @param {bigint} before Only versions before this revision, unless it is 0.
 * @returns {Source<History>}
 */
export function fullHistorySource(key, before) {
  return {
    async load({ signal, previous }) {
      const { revision } = await readKey(key, signal);
      /** @type {History} */
      const history = { versions: [...(previous?.versions ?? [])], end: previous?.end ?? "beginning", revision };
      const add = (/** @type {KeyValue | undefined} */ change) => {
        if (!change || change.modRevision <= (history.versions[0]?.modRevision ?? 0n)) return;
        if (before && change.modRevision >= before) return;
        history.versions.unshift(change);
        while (isTooMuch(history.versions)) {
          history.versions.pop();
          history.end = "limit";
        }
      };
      let oldest = await replay(key, previous?.revision ?? 1n, signal, add);
      while (oldest) {
        history.end = "compacted";
        add((await readKey(key, signal, oldest)).entry);
        oldest = await replay(key, oldest, signal, add);
      }
      return history;
    },
    outdated: ({ revision }, { signal }) => watch([keyRange(key)], revision, signal),
  };
}

/** @param {KeyValue[]} versions */
function isTooMuch(versions) {
  return versions.length > KEPT.versions || versions.reduce((sum, { value }) => sum + value.length, 0) > KEPT.bytes;
}
