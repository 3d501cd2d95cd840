// The recent rates and latencies of one member, from the differences between its metrics. Servers keep no history, so
// this one begins when the web UI first shows the cluster.

/** @import { Metrics } from "../formats/prometheus.js" */
/**
 * @typedef {object} Rates
 * @property {number} timeMs
 * @property {number | undefined} writes Keys each second.
 * @property {number | undefined} reads Ranges each second.
 * @property {number | undefined} syncSecs The 99th percentile.
 * @property {number | undefined} commitSecs The 99th percentile.
 */

const KEPT_MS = 5 * 60_000;

/** A shorter interval would give a rate that is mostly noise. */
const MIN_INTERVAL_SECS = 0.5;

/** @type {Rates[]} */
let history = [];
/** @type {{ member: bigint, metrics: Metrics, timeMs: number } | undefined} */
let last;

export function recentRates() {
  return history;
}

/**
 * @param {bigint} member
 * @param {Metrics} metrics
 */
export function recordRates(member, metrics) {
  const timeMs = Date.now();
  if (last?.member !== member) history = [];
  else {
    const earlier = last.metrics;
    const seconds = (timeMs - last.timeMs) / 1000;
    if (seconds < MIN_INTERVAL_SECS) return;
    const rate = (/** @type {string[]} */ ...names) => {
      const growth = names.reduce((sum, name) => sum + (metrics.sum(name) ?? 0) - (earlier.sum(name) ?? 0), 0);
      // Counters fall when the member restarts.
      return growth < 0 ? undefined : growth / seconds;
    };
    history = history.filter((rates) => rates.timeMs > timeMs - KEPT_MS);
    history.push({
      timeMs,
      writes: rate("etcd_mvcc_put_total", "etcd_mvcc_delete_total"),
      reads: rate("etcd_mvcc_range_total"),
      syncSecs: metrics.quantileSince("etcd_disk_wal_fsync_duration_seconds", 0.99, earlier),
      commitSecs: metrics.quantileSince("etcd_disk_backend_commit_duration_seconds", 0.99, earlier),
    });
  }
  last = { member, metrics, timeMs };
}
