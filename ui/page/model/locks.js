// Locks, semaphores and elections, from the keys of their queues. The rules are those of `client/src/lock/list.rs`.

import { ascending } from "../api/ranges.js";
import { printable } from "../formats/bytes.js";
import { parseObject } from "../formats/json.js";
import { hexId } from "../formats/units.js";
import { groupBy } from "./group.js";
import { decodeProcess } from "./process.js";

/** @import { KeyValue } from "../api/kv.js" */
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
/** @typedef {{ name: Bytes, type: string, holders: Contender[], waiters: Contender[] }} Lock */

const MAX_PROPOSAL_BYTES = 200;

/** The keys of Go's `recipes.RWMutex`, which end with a time. */
const GO_READER_OR_WRITER = /\/(read|write)\/\d+$/;

/** @type {Kind<Contender>} */
export const CONTENDERS = {
  mayBe: (key, lease) => lease !== 0n && (isNamedByLease(key, lease) || GO_READER_OR_WRITER.test(key)),
  decode(entry) {
    const fields = parseObject(entry.value);
    const process = decodeProcess(fields);
    const told = isNamedByLease(entry.key, entry.lease)
      ? process && (fields?.string("sharing") ?? fields?.object("sharing")?.number("permits"))
      : GO_READER_OR_WRITER.exec(entry.key)?.[1];
    const sharing = told === "read" || told === "write" || typeof told === "number" ? told : "exclusive";
    const queue = entry.key.slice(0, entry.key.lastIndexOf("/"));
    const part = sharing === "read" || sharing === "write" ? `/${sharing}` : "";
    if (!queue.endsWith(part)) return undefined;
    const proposal = process ? "" : printable(entry.value.slice(0, MAX_PROPOSAL_BYTES));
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
 * @param {Bytes} key
 * @param {bigint} lease
 */
function isNamedByLease(key, lease) {
  const slash = key.lastIndexOf("/");
  return slash >= 0 && key.slice(slash + 1).split("-")[0] === hexId(lease);
}

/**
 * @param {Iterable<Contender>} contenders
 * @returns {Lock[]}
 */
export function locksOf(contenders) {
  const queues = groupBy(contenders, ({ name }) => name);
  return [...queues].map(([name, queue]) => lockOf(name, queue)).sort((a, b) => ascending(a.name, b.name));
}

/**
 * @param {Bytes} name
 * @param {Contender[]} queue
 */
function lockOf(name, queue) {
  queue.sort((a, b) => ascending(a.entry.createRevision, b.entry.createRevision));
  /** @type {Lock} */
  const lock = { name, type: typeOf(queue), holders: [], waiters: [] };
  let hasWriter = false;
  for (const [older, contender] of queue.entries()) {
    const { sharing } = contender;
    const holds = sharing === "read" ? !hasWriter : older < (typeof sharing === "number" ? sharing : 1);
    hasWriter ||= sharing === "write";
    (holds ? lock.holders : lock.waiters).push(contender);
  }
  return lock;
}

/** @param {Contender[]} queue */
function typeOf([first]) {
  if (typeof first?.sharing === "number") return `Semaphore of ${first.sharing}`;
  if (first?.sharing !== "exclusive") return "Reader-writer lock";
  return first.proposal ? "Election" : "Lock";
}
