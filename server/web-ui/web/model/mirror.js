// Finds the keys of one kind, such as those of locks, wherever they are, and keeps a copy current with a watch.
//
// Such keys have no common prefix. If their names do not identify them, the search reads all values, up to a limit.
// Otherwise it reads only the likely keys. Most of those have a lease, so in a large store it asks the leases for their
// keys, and scans the names of all keys only if the store is small or has very many leases.

import { callEach, ignore } from "../api/gateway.js";
import { countKeys, readKeys } from "../api/kv.js";
import { Pager } from "../api/pager.js";
import { prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";
import { sleep } from "../dom/live.js";
import { listLeases, readLease } from "./leases.js";
import { listsLeasesOfKeys, reachesLeader } from "./status.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Feed, Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/**
 * @template T
 * @typedef {object} Kind
 * @property {(key: Bytes, lease?: bigint) => boolean} mayBe Whether the value is worth reading. The lease may be unknown.
 * @property {boolean} isGuess Whether `mayBe` rejects some keys of the kind.
 * @property {(entry: KeyValue) => T | undefined} decode
 * @property {(item: T) => Bytes} groupOf The prefix of all keys of its lock or service.
 */
/**
 * @template T
 * @typedef {object} Mirror
 * @property {Map<Bytes, T>} entries
 * @property {Bytes} prefix Of the keys in the copy.
 * @property {bigint} revision
 * @property {"all" | "likely" | "first"} covers Which keys were examined.
 * @property {number} [progress] From 0 to 1, during the first search.
 */

/** A range with at most this many keys is scanned. */
const SMALL_KEYS = 20_000;

/** The most that is read to examine all values. */
const ALL_VALUES = { keys: 100_000, bytes: 16 * 1024 * 1024 };

/** Asking one lease takes about as long as scanning this many keys. */
const KEYS_PER_LEASE = 200;

/** The most keys that a copy holds. */
export const MAX_MIRRORED_KEYS = 10_000;

/** Values are read in batches of this many, and dropped once they are decoded. */
const BATCH_KEYS = 128;

/**
 * Copies the keys with a prefix, and the other keys of their groups: a part of a lock or a service would show a wrong
 * holder or health.
 * @template T
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {Kind<T>} kind
 * @returns {Source<Mirror<T>>}
 */
export function mirrorSource(readable, prefix, kind) {
  /** The shortest prefix of a selected group that the copy may have only in part. */
  const widerPrefix = (/** @type {Mirror<T>} */ mirror) =>
    [...selectedGroups(mirror, prefix, kind)].filter((group) => !group.startsWith(mirror.prefix)).sort()[0];
  return {
    async load(feed) {
      const mirror = await search(readable, prefix, kind, feed);
      const wider = widerPrefix(mirror);
      return wider === undefined ? mirror : search(readable, wider, kind, feed);
    },
    // The watch begins before the search did, so it repairs whatever changed meanwhile.
    outdated: (mirror, { signal, publish }) =>
      watch(within(readable, prefixRange(mirror.prefix)), mirror.revision, signal, (changes) => {
        if (changes.filter((change) => apply(mirror, kind, change)).length === 0) return false;
        if (widerPrefix(mirror) !== undefined) return true;
        publish(mirror);
        return false;
      }),
  };
}

/**
 * The items of the groups that have a key with the prefix.
 * @template T
 * @param {Mirror<T>} mirror
 * @param {Bytes} prefix
 * @param {Kind<T>} kind
 */
export function selected(mirror, prefix, kind) {
  const groups = selectedGroups(mirror, prefix, kind);
  return [...mirror.entries.values()].filter((item) => groups.has(kind.groupOf(item)));
}

/**
 * @template T
 * @param {Mirror<T>} mirror
 * @param {Bytes} prefix
 * @param {Kind<T>} kind
 */
function selectedGroups({ entries }, prefix, kind) {
  return new Set([...entries].filter(([key]) => key.startsWith(prefix)).map(([, item]) => kind.groupOf(item)));
}

/**
 * @template T
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {Kind<T>} kind
 * @param {Feed<Mirror<T>>} feed
 */
async function search(readable, prefix, kind, { signal, previous, publish }) {
  const ranges = within(readable, prefixRange(prefix));
  const { total, revision } = await countKeys(ranges, signal);
  /** @type {Mirror<T>} */
  const mirror = { entries: new Map(), prefix, revision, covers: "all" };
  const report = (/** @type {number} */ progress) => {
    if (!previous || previous.progress !== undefined) publish({ ...mirror, entries: new Map(), progress });
  };
  if (kind.isGuess) {
    const mayFit = total <= ALL_VALUES.keys && previous?.covers !== "likely";
    if (mayFit && (await readAll(mirror, ranges, total, kind, report, signal))) return mirror;
    mirror.covers = "likely";
  }
  const keys =
    (total > SMALL_KEYS ? await askLeases(ranges, total, kind, report, signal) : undefined) ??
    (await scan(ranges, total, kind, report, signal));
  if (keys.length > MAX_MIRRORED_KEYS) mirror.covers = "first";
  for (let first = 0; first < Math.min(keys.length, MAX_MIRRORED_KEYS); first += BATCH_KEYS) {
    for (const entry of await readKeys(keys.slice(first, first + BATCH_KEYS), signal)) apply(mirror, kind, entry);
  }
  return mirror;
}

/**
 * Examines the value of each key. Returns false if they are too large.
 * @template T
 * @param {Mirror<T>} mirror
 * @param {Range[]} ranges
 * @param {number} total
 * @param {Kind<T>} kind
 * @param {(progress: number) => void} report
 * @param {AbortSignal} signal
 */
async function readAll(mirror, ranges, total, kind, report, signal) {
  const pager = new Pager(ranges, "values");
  let [examined, bytes] = [0, 0];
  while (!pager.done && bytes <= ALL_VALUES.bytes) {
    for (const entry of await pager.next(signal)) {
      apply(mirror, kind, entry);
      examined += 1;
      bytes += entry.key.length + entry.value.length;
    }
    if (total > SMALL_KEYS) report(examined / total);
  }
  return pager.done;
}

/**
 * Returns whether the copy has changed.
 * @template T
 * @param {Mirror<T>} mirror
 * @param {Kind<T>} kind
 * @param {KeyValue} entry
 */
function apply(mirror, kind, entry) {
  const decoded = entry.version > 0n ? kind.decode(entry) : undefined;
  if (decoded === undefined) return mirror.entries.delete(entry.key);
  if (mirror.entries.size < MAX_MIRRORED_KEYS || mirror.entries.has(entry.key)) mirror.entries.set(entry.key, decoded);
  else mirror.covers = "first";
  return true;
}

/**
 * Returns undefined if a scan is quicker, or if the member or the user cannot see the keys of all leases.
 * @param {Range[]} ranges
 * @param {number} total
 * @param {Pick<Kind<unknown>, "mayBe">} kind
 * @param {(progress: number) => void} report
 * @param {AbortSignal} signal
 */
async function askLeases(ranges, total, kind, report, signal) {
  if (!(await reachesLeader(signal))) return undefined;
  const ids = await listLeases(signal).catch(ignore("denied")).catch(ignore("too large"));
  if (!ids || ids.length * KEYS_PER_LEASE > total) return undefined;
  const isWanted = (/** @type {Bytes} */ key) => ranges.some(({ start, end }) => start <= key && key < end);
  let asked = 0;
  const found = await callEach(ids, async (id) => {
    const lease = await readLease(id, signal);
    report(++asked / ids.length);
    return lease ? lease.keys?.filter((key) => isWanted(key) && kind.mayBe(key, id)) : [];
  });
  return found.every((keys) => keys !== undefined) ? found.flat().sort() : undefined;
}

/**
 * @param {Range[]} ranges
 * @param {number} total
 * @param {Pick<Kind<unknown>, "mayBe">} kind
 * @param {(progress: number) => void} report
 * @param {AbortSignal} signal
 */
async function scan(ranges, total, kind, report, signal) {
  const hasLeases = await listsLeasesOfKeys(signal);
  const pager = new Pager(ranges, "keys");
  const keys = [];
  let examined = 0;
  while (!pager.done && keys.length <= MAX_MIRRORED_KEYS) {
    const started = performance.now();
    const entries = await pager.next(signal);
    const known = hasLeases ? entries : await readLeases(entries, kind, signal);
    keys.push(...known.filter(({ key, lease }) => kind.mayBe(key, lease)).map(({ key }) => key));
    examined += entries.length;
    if (total <= SMALL_KEYS) continue;
    report(examined / total);
    await sleep(performance.now() - started, signal);
  }
  return keys;
}

/**
 * Reads those entries again whose names fit the kind, because only a read of the value reports the lease.
 * @param {KeyValue[]} entries
 * @param {Pick<Kind<unknown>, "mayBe">} kind
 * @param {AbortSignal} signal
 */
async function readLeases(entries, kind, signal) {
  const keys = entries.map(({ key }) => key).filter((key) => kind.mayBe(key));
  const found = [];
  for (let first = 0; first < keys.length; first += BATCH_KEYS) {
    const batch = await readKeys(keys.slice(first, first + BATCH_KEYS), signal);
    found.push(...batch.map(({ key, lease }) => ({ key, lease })));
  }
  return found;
}
