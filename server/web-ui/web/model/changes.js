// The changes below a prefix, and since when a client holds its lock.

import { readChanges } from "../api/changes.js";
import { callEach } from "../api/gateway.js";
import { ascending, keyRange, prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";

/** @import { Change } from "../api/changes.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Contender } from "./locks.js" */
/**
 * @typedef {object} Changes
 * @property {Change[]} changes The newest comes first.
 * @property {boolean} more
 * @property {bigint} compacted The oldest revision that can be read.
 * @property {"stored" | "disabled" | "unsupported"} authors
 * @property {bigint} revision
 */

/** The changes of a prefix on one page, and those of a lock that it searches. */
const LISTED = 100;

/** Nothing changes by waiting: an etcd stays one, and so does the time at which a client got its lock. */
const RARELY_MS = 60_000;

/**
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {{ before_revision: bigint, before_index: bigint }} page The change before which it begins; 0 for the newest.
 * @returns {Source<Changes>}
 */
export function changesSource(readable, prefix, page) {
  const ranges = within(readable, prefixRange(prefix));
  return {
    async load({ signal }) {
      const responses = await callEach(ranges, (range) => readChanges(range, { limit: LISTED, ...page }, signal));
      const listings = responses.filter((listing) => listing !== undefined);
      const changes = listings.flatMap((it) => it.changes);
      changes.sort((a, b) => ascending(b.revision, a.revision) || b.index - a.index);
      const isEnabled = listings.every((it) => it.isEnabled);
      return {
        changes: changes.slice(0, LISTED),
        more: changes.length > LISTED || listings.some((it) => it.more),
        compacted:
          listings
            .map((it) => it.compacted)
            .sort(ascending)
            .at(-1) ?? 0n,
        authors: listings.length < responses.length ? "unsupported" : isEnabled ? "stored" : "disabled",
        revision: listings.map((it) => it.revision).sort(ascending)[0] ?? 0n,
      };
    },
    outdated: ({ revision }, { signal }) => watch(revision ? ranges : [], revision, signal),
  };
}

/**
 * When a holder got its lock. If the history lacks that, it is the time of the request, and not exact.
 * @param {Contender} holder
 * @param {number} ahead The holders that are older.
 * @returns {Source<{ timeMs: number | undefined, isExact: boolean }>}
 */
export function heldSinceSource(holder, ahead) {
  const { key, createRevision } = holder.entry;
  return {
    async load({ signal }) {
      const queue = prefixRange(`${holder.name}/`);
      const since = await readChanges(queue, { limit: LISTED, min_revision: createRevision }, signal);
      if (!since) return { timeMs: undefined, isExact: false };
      const deletion = unblockingDeletion(holder, ahead, since.changes);
      if (deletion) return { timeMs: deletion.author?.timeMs, isExact: true };
      const first = { limit: 1, before_revision: createRevision + 1n };
      const created = (await readChanges(keyRange(key), first, signal))?.changes[0];
      return { timeMs: created?.author?.timeMs, isExact: !since.more && since.compacted <= createRevision };
    },
    outdated: RARELY_MS,
  };
}

/**
 * The deletion that gave the holder its lock. Undefined if none of these changes did.
 * @param {Pick<Contender, "name" | "sharing" | "entry">} holder
 * @param {number} ahead
 * @param {Change[]} changes The newest comes first.
 */
export function unblockingDeletion({ name, sharing, entry }, ahead, changes) {
  const rivals = sharing === "read" ? `${name}/write/` : `${name}/`;
  const left = changes.filter(
    (it) => it.isDeleted && it.key.startsWith(rivals) && it.createRevision < entry.createRevision,
  );
  return left[typeof sharing === "number" ? sharing - ahead - 1 : 0];
}
