// Locks, semaphores and elections, from the keys of their queues. `client/tests/locks.json` tests this file
// and the Rust client.

import { readOldest } from "../api/kv.js";
import { ascending, prefixRange, within } from "../api/ranges.js";
import { printable } from "../formats/bytes.js";
import { parseObject } from "../formats/json.js";
import { hexId } from "../formats/units.js";
import { groupBy } from "./group.js";
import { handoverLease, isHandoverLease } from "./handover.js";
import { decodeProcess, isUint32 } from "./process.js";
import { listsLeasesOfKeys } from "./status.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Kind } from "./mirror.js" */
/** @import { Process } from "./process.js" */
/**
 * A client that holds a lock or waits for it. The create revision of its key is its fencing token.
 * @typedef {object} Contender
 * @property {Bytes} name Of the lock.
 * @property {KeyValue} entry Without its value.
 * @property {"exclusive" | "read" | "write" | number} sharing A number is the permits of a semaphore.
 * @property {Process | undefined} process
 * @property {string} proposal The value of a candidate in an election.
 */
/**
 * @typedef {object} Lock
 * @property {Bytes} name
 * @property {string} type
 * @property {Contender[]} holders
 * @property {(Contender & { blockers: KeyValue[] })[]} waiters Each waits at least as long as its blockers all exist.
 * @property {KeyValue[]} obstacles The keys ahead of a waiter that belong to no client of this lock.
 */

const MAX_PROPOSAL_BYTES = 200;

/** How many keys of each lock are searched for obstacles, and how often. */
const OLDEST_KEYS = 32;
const POLL_MS = 2000;

/** The key of every contender ends with a lease or a time, and optionally with a counter after a hyphen. */
const ENDS_WITH_NUMBER = /\/[0-9a-f]+(-[^/]*)?$/;

/** The keys of Go's `recipes.RWMutex`, which end with a time. */
const GO_READER_OR_WRITER = /\/(read|write)\/\d+$/;

/** The idle consumers of a work queue have keys like those of a lock, and hold nothing. */
const IDLE_CONSUMER = /(^|\/)#claims\/(.*\/)?waiting\/[^/]*$/s;

/** @type {Kind<Contender>} */
export const CONTENDERS = {
  mayBe: (key, lease) =>
    lease === undefined
      ? ENDS_WITH_NUMBER.test(key)
      : lease !== 0n && (isNamedByLease(key, lease) || isHandoverLease(lease) || GO_READER_OR_WRITER.test(key)),
  isGuess: false,
  groupOf: ({ name }) => `${name}/`,
  decode(entry) {
    if (!isContender(entry)) return undefined;
    const { process, sharing: stated } = decodeValue(entry.value) ?? {};
    const isNamed = isNamedByLease(entry.key, entry.lease);
    const byKey = /** @type {"read" | "write" | undefined} */ (GO_READER_OR_WRITER.exec(entry.key)?.[1]);
    const isHandover = entry.lease === handoverLease(entry.createRevision);
    const sharing = (isNamed ? stated : isHandover ? (stated ?? byKey) : byKey) ?? "exclusive";
    const queue = entry.key.slice(0, entry.key.lastIndexOf("/"));
    const part = sharing === "read" || sharing === "write" ? `/${sharing}` : "";
    if (!queue.endsWith(part)) return undefined;
    const isCut = entry.value.length > MAX_PROPOSAL_BYTES;
    const proposal = process ? "" : `${printable(entry.value.slice(0, MAX_PROPOSAL_BYTES))}${isCut ? "…" : ""}`;
    return {
      name: queue.slice(0, queue.length - part.length),
      entry: { ...entry, value: "" },
      sharing,
      process,
      proposal,
    };
  },
};

/**
 * Returns undefined for what other clients write.
 * @param {Bytes} value
 * @returns {Pick<Contender, "process" | "sharing"> | undefined}
 */
function decodeValue(value) {
  const fields = parseObject(value);
  const [process, sharing] = [decodeProcess(fields), fields?.has("sharing") ? fields.get("sharing") : "exclusive"];
  if (!process) return undefined;
  if (sharing === "exclusive" || sharing === "read" || sharing === "write") return { process, sharing };
  const permits = fields?.object("sharing")?.number("permits");
  return isUint32(permits) && permits > 0 ? { process, sharing: permits } : undefined;
}

/** @param {KeyValue} entry */
function isContender({ key, lease, createRevision }) {
  if (lease === 0n || !key.includes("/") || IDLE_CONSUMER.test(key)) return false;
  return isNamedByLease(key, lease) || lease === handoverLease(createRevision) || GO_READER_OR_WRITER.test(key);
}

/**
 * @param {Bytes} key
 * @param {bigint} lease
 */
function isNamedByLease(key, lease) {
  const slash = key.lastIndexOf("/");
  return slash >= 0 && key.slice(slash + 1).split("-")[0] === hexId(lease);
}

/**
 * The oldest keys below the names of locks. A client waits for any older key there, whoever wrote it.
 * @param {Range[]} readable
 * @param {Bytes[]} names
 * @returns {Source<KeyValue[]>}
 */
export function oldestKeysSource(readable, names) {
  const ranges = names.flatMap((name) => within(readable, prefixRange(`${name}/`)));
  return {
    load: async ({ signal }) =>
      readOldest(ranges, { limit: OLDEST_KEYS, keys_only: await listsLeasesOfKeys(signal) }, signal),
    outdated: POLL_MS,
  };
}

/**
 * The contenders of each lock, in the order of the names.
 * @param {Iterable<Contender>} contenders
 */
export function queuesOf(contenders) {
  return [...groupBy(contenders, ({ name }) => name)].sort(([a], [b]) => ascending(a, b));
}

/**
 * @param {Bytes} name
 * @param {Contender[]} queue
 * @param {KeyValue[]} oldestKeys Of this lock and others.
 * @param {Map<Bytes, Contender>} all The contenders of all locks, by their keys.
 */
export function lockOf(name, queue, oldestKeys, all) {
  queue.sort((a, b) => ascending(a.entry.createRevision, b.entry.createRevision));
  const foreign = new Map(oldestKeys.filter((entry) => isForeign(name, entry, all)).map((entry) => [entry.key, entry]));
  const contenders = new Map(queue.map((contender) => [contender.entry, contender]));
  const entries = [...contenders.keys(), ...foreign.values()].sort((a, b) =>
    ascending(a.createRevision, b.createRevision),
  );
  /** @type {Lock} */
  const lock = { name, type: typeOf(queue), holders: [], waiters: [], obstacles: [] };
  /** @type {{ all: KeyValue[], writers: KeyValue[] }} */
  const older = { all: [], writers: [] };
  /** The smallest number of permits so far, and the key that states it. */
  let limit = { permits: Infinity, keys: /** @type {KeyValue[]} */ ([]) };
  for (const entry of entries) {
    const contender = contenders.get(entry);
    if (contender?.sharing === "read") place(lock, contender, older.writers.slice(-1));
    else if (contender) {
      const permits = typeof contender.sharing === "number" ? contender.sharing : 1;
      const isOwn = permits <= limit.permits;
      if (isOwn) limit = { permits, keys: [entry] };
      const rivals = new Set([...(isOwn ? [] : limit.keys), ...older.all.slice(-limit.permits)]);
      place(lock, contender, older.all.length < limit.permits ? [] : [...rivals]);
    }
    older.all.push(entry);
    if (entry.key.startsWith(`${name}/write/`)) older.writers.push(entry);
  }
  const lastWaiter = lock.waiters.at(-1)?.entry.createRevision ?? 0n;
  lock.obstacles = [...foreign.values()].filter(({ createRevision }) => createRevision < lastWaiter);
  return lock;
}

/**
 * @param {Lock} lock
 * @param {Contender} contender
 * @param {KeyValue[]} blockers
 */
function place(lock, contender, blockers) {
  if (blockers.length === 0) lock.holders.push(contender);
  else lock.waiters.push({ ...contender, blockers });
}

/**
 * Whether a key lies below the name of a lock, but belongs to none of its clients.
 * @param {Bytes} name
 * @param {KeyValue} entry
 * @param {Map<Bytes, Contender>} all
 */
function isForeign(name, entry, all) {
  if (!entry.key.startsWith(`${name}/`)) return false;
  const known = all.get(entry.key);
  if (known) return known.name !== name;
  // A client may have left since the key was read.
  return !(isContender(entry) && /^\/(read\/|write\/)?[^/]*$/.test(entry.key.slice(name.length)));
}

/** @param {Contender[]} queue */
function typeOf([first]) {
  if (typeof first?.sharing === "number") return `Semaphore of ${first.sharing}`;
  if (first?.sharing !== "exclusive") return "Reader-writer lock";
  return first.proposal ? "Election" : "Lock";
}
