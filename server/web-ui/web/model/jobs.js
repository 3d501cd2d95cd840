// The jobs of `keystead once`, from the records of their last runs. `client/tests/jobs.json` tests this file and the
// Rust client.

import { callEach } from "../api/gateway.js";
import { readKeys } from "../api/kv.js";
import { Pager } from "../api/pager.js";
import { prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";
import { sleep } from "../dom/live.js";
import { fromText, printable } from "../formats/bytes.js";
import { JsonNumber, parseObject } from "../formats/json.js";
import { readLease } from "./leases.js";
import { decodeProcess, isUnixSecs, MAX_UNIX_SECS } from "./process.js";
import { reachesLeader } from "./status.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Json } from "../formats/json.js" */
/** @import { Process } from "./process.js" */
/**
 * @typedef {object} Job
 * @property {Bytes} key
 * @property {Bytes} name
 * @property {Process} process
 * @property {number} everySecs
 * @property {string | undefined} cron
 * @property {Ticks | undefined} ticks
 * @property {number[]} skippedSecs The scheduled times that did not run, the oldest first.
 * @property {"running" | "started" | "succeeded" | "failed" | "died"} state A job is only `started` if it has no result and its
 *   lease cannot be read.
 * @property {{ exitCode: number, tookSecs: number, output: string, mayBeCut: boolean } | undefined} result
 */
/**
 * The scheduled times that have run, in seconds since 1970.
 * @typedef {object} Ticks
 * @property {number} last That of the last run.
 * @property {number[]} earlier Those of the runs before it, in ascending order.
 * @property {number[]} failed
 * @property {number | undefined} next The scheduled time after the highest of `earlier`, if that is higher than `last`.
 */

export const MAX_JOBS = 500;

/** The death of a process changes no key, so running jobs are polled. */
const POLL_MS = 5000;

/** A job is overdue this long after its next run became due, or one period after if that is shorter. */
const MAX_DELAY_SECS = 60;

/** A host may be early for a tick by a tenth of the period, and by this at most. */
const MAX_EARLY_SECS = 300;

/** A record keeps the last 4 KiB of the output, less the bytes of a character that was cut. */
const CUT_OUTPUT_BYTES = 4096 - 3;

/**
 * @param {Range[]} readable
 * @param {Bytes} namespace
 * @param {string} text Only jobs with this text in their names, in any case.
 * @returns {Source<{ jobs: Job[], isTruncated: boolean, revision: bigint }>}
 */
export function jobsSource(readable, namespace, text) {
  const prefix = `${namespace}__jobs/`;
  const ranges = within(readable, prefixRange(prefix));
  const isWanted = (/** @type {Bytes} */ key) =>
    printable(key.slice(prefix.length)).toLowerCase().includes(text.toLowerCase());
  return {
    async load({ signal }) {
      const pager = new Pager(ranges, "keys");
      const keys = [];
      while (!pager.done && keys.length <= MAX_JOBS) {
        keys.push(...(await pager.next(signal)).map(({ key }) => key).filter(isWanted));
      }
      const entries = await readKeys(keys.slice(0, MAX_JOBS), signal);
      const asksLeases = await reachesLeader(signal);
      const jobs = await callEach(entries, (entry) => readJob(entry, prefix, asksLeases, signal));
      return {
        jobs: jobs.filter((job) => job !== undefined),
        isTruncated: keys.length > MAX_JOBS,
        revision: pager.revision,
      };
    },
    outdated({ jobs, revision }, { signal }) {
      const polls = jobs.some(({ state }) => state === "running" || state === "started")
        ? [sleep(POLL_MS, signal)]
        : [];
      return Promise.race([watch(ranges, revision, signal), ...polls]);
    },
  };
}

/**
 * @param {KeyValue} entry
 * @param {Bytes} prefix
 * @param {boolean} asksLeases
 * @param {AbortSignal} signal
 * @returns {Promise<Job | undefined>}
 */
export async function readJob({ key, value }, prefix, asksLeases, signal) {
  const record = parseObject(value);
  const [process, everySecs, alive] = [decodeProcess(record), record?.number("every_secs"), record?.int64("alive")];
  if (!process || everySecs === undefined || alive === undefined) return undefined;
  const stored = record?.object("ticks");
  const last = stored?.number("last");
  const [earlier, failed] = [timesOf(stored?.get("earlier")), timesOf(stored?.get("failed"))];
  const ticks = last === undefined ? undefined : { last, earlier, failed, next: stored?.number("next") };
  const skippedSecs = timesOf(record?.object("backlog")?.get("skipped"));
  const cron = record?.string("cron");
  const job = { key, name: key.slice(prefix.length), process, everySecs, cron, ticks, skippedSecs };
  const ending = record?.object("result");
  if (!ending && !asksLeases) return { ...job, state: "started", result: undefined };
  if (!ending) return { ...job, state: (await readLease(alive, signal)) ? "running" : "died", result: undefined };
  const [exitCode, tookMs, output] = [ending.number("exit_code"), ending.number("took_ms"), ending.string("output")];
  if (exitCode === undefined || tookMs === undefined || output === undefined) return undefined;
  const result = { exitCode, tookSecs: tookMs / 1000, output, mayBeCut: fromText(output).length >= CUT_OUTPUT_BYTES };
  return { ...job, state: exitCode === 0 ? "succeeded" : "failed", result };
}

/** @param {Json | undefined} list */
function timesOf(list) {
  const numbers = Array.isArray(list) ? list.filter((time) => time instanceof JsonNumber) : [];
  return numbers
    .map((time) => Number(time.digits))
    .filter(isUnixSecs)
    .sort((a, b) => a - b);
}

/**
 * How a job stands at a time. `newest` is its newest due tick that has run, unless that is the tick of the last run.
 * The verdict is `succeeded` only if the newest tick that is due has succeeded.
 * @param {Job} job
 * @param {number} nowSecs
 */
export function standingOf(job, nowSecs) {
  const { everySecs, state } = job;
  const { newest, nextSecs } = progressOf(job, Math.floor(nowSecs + Math.min(everySecs / 10, MAX_EARLY_SECS)));
  const dueSecs = Math.min(Math.max(nextSecs, 0), MAX_UNIX_SECS);
  const isOverdue = nowSecs > dueSecs + Math.min(everySecs, MAX_DELAY_SECS);
  /** @type {Job["state"]} */
  const result = newest ? (newest.hasFailed ? "failed" : "succeeded") : state;
  /** @type {Exclude<Job["state"], "died"> | "overdue"} */
  const verdict = result === "failed" || result === "died" ? "failed" : isOverdue ? "overdue" : result;
  return { newest, dueSecs, isOverdue, verdict };
}

/**
 * @param {Job} job
 * @param {number} nowSecs
 */
function progressOf({ process: { sinceSecs }, everySecs, cron, ticks }, nowSecs) {
  if (!ticks) return { nextSecs: sinceSecs + everySecs };
  const { last, earlier, failed, next } = ticks;
  const due = [...earlier, last].filter((tick) => tick <= nowSecs);
  const tickSecs = due.length > 0 ? Math.max(...due) : last;
  const nextSecs = (tickSecs === earlier.at(-1) ? next : undefined) ?? tickSecs + everySecs;
  if (tickSecs !== last) return { newest: { tickSecs, hasFailed: failed.includes(tickSecs) }, nextSecs };
  // The scheduler of a job with a period may fire at any point of that period.
  const firesInPeriod = cron === undefined && tickSecs <= sinceSecs && sinceSecs < nextSecs;
  return { nextSecs: firesInPeriod ? sinceSecs + everySecs : nextSecs };
}
