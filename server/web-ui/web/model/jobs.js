// The jobs of `keystead once`, from the records of their last runs. `client/tests/jobs.json` tests this file and the
// Rust client.

import { callEach } from "../api/gateway.js";
import { Pager } from "../api/pager.js";
import { prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";
import { sleep } from "../dom/live.js";
import { JsonNumber, parseObject } from "../formats/json.js";
import { readLease } from "./leases.js";
import { decodeProcess, isUnixSecs } from "./process.js";
import { reachesLeader } from "./status.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Process } from "./process.js" */
/**
 * @typedef {object} Job
 * @property {Bytes} key
 * @property {Bytes} name
 * @property {Process} process
 * @property {number} everySecs
 * @property {string | undefined} cron
 * @property {number | undefined} tickSecs
 * @property {number[]} skippedSecs The scheduled times that did not run, the oldest first.
 * @property {"running" | "started" | "succeeded" | "failed" | "died"} state A job is only `started` if it has no result and its
 *   lease cannot be read.
 * @property {{ exitCode: number, tookSecs: number, output: string } | undefined} result
 */

export const MAX_JOBS = 500;

/** The death of a process changes no key, so running jobs are polled. */
const POLL_MS = 5000;

/**
 * @param {Range[]} readable
 * @param {Bytes} namespace
 * @returns {Source<{ jobs: Job[], isTruncated: boolean, revision: bigint }>}
 */
export function jobsSource(readable, namespace) {
  const prefix = `${namespace}__jobs/`;
  const ranges = within(readable, prefixRange(prefix));
  return {
    async load({ signal }) {
      const pager = new Pager(ranges, "values");
      const entries = [];
      while (!pager.done && entries.length < MAX_JOBS)
        entries.push(...(await pager.next(signal, MAX_JOBS - entries.length)));
      const asksLeases = await reachesLeader(signal);
      const jobs = await callEach(entries, (entry) => readJob(entry, prefix, asksLeases, signal));
      return { jobs: jobs.filter((job) => job !== undefined), isTruncated: !pager.done, revision: pager.revision };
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
  const tickSecs = record?.object("ticks")?.number("last");
  const skipped = record?.object("backlog")?.get("skipped");
  const ticks = Array.isArray(skipped) ? skipped.filter((tick) => tick instanceof JsonNumber) : [];
  const skippedSecs = ticks
    .map((tick) => Number(tick.digits))
    .filter(isUnixSecs)
    .sort((a, b) => a - b);
  const cron = record?.string("cron");
  const job = { key, name: key.slice(prefix.length), process, everySecs, cron, tickSecs, skippedSecs };
  const ending = record?.object("result");
  if (!ending && !asksLeases) return { ...job, state: "started", result: undefined };
  if (!ending) return { ...job, state: (await readLease(alive, signal)) ? "running" : "died", result: undefined };
  const [exitCode, tookMs, output] = [ending.number("exit_code"), ending.number("took_ms"), ending.string("output")];
  if (exitCode === undefined || tookMs === undefined || output === undefined) return undefined;
  const result = { exitCode, tookSecs: tookMs / 1000, output };
  return { ...job, state: exitCode === 0 ? "succeeded" : "failed", result };
}
