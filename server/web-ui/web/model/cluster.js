// Reads the members, and the status and the metrics of each.

import { authorization, call, CallError, fetchText, ignore, post } from "../api/gateway.js";
import { ascending } from "../api/ranges.js";
import { session } from "../api/session.js";
import { Metrics } from "../formats/prometheus.js";
import { hexId } from "../formats/units.js";
import { recordRates } from "./rates.js";
import { decodeStatus, STATUS_POLL_MS, STATUS_TIMEOUT_MS } from "./status.js";

/** @import { Context } from "../api/wire.d.ts" */
/** @import { Source } from "../dom/live.js" */
/** @import { Finding } from "./finding.d.ts" */
/** @import { Status } from "./status.js" */
/**
 * @typedef {object} Member
 * @property {bigint} id
 * @property {string} name
 * @property {string[]} urls
 * @property {boolean} isLearner
 * @property {"asking" | "up" | "connected" | "silent" | "down" | "unstarted" | "unknown"} state A member that does not
 *   respond to the web UI while its peers reach it is `connected`, or `silent` if the web UI should be able to reach it
 *   too.
 * @property {Status | undefined} [status]
 * @property {Metrics | undefined} [metrics]
 * @property {string | undefined} [metricsError] Why they are unknown, unless the member serves none at this address.
 * @property {number | undefined} [metricsTimeMs] When they were read.
 * @property {number | undefined} [lag] How many committed entries it has not applied.
 */
/**
 * @typedef {object} Cluster
 * @property {Status} status Of the member that serves the web UI.
 * @property {Member[]} members
 * @property {Metrics | undefined} metrics Of that member too.
 * @property {Comparison | undefined} [comparison] Only from `keystead ui`.
 * @property {boolean} isComplete False while the first responses are awaited.
 * @property {{ usedBytes: number, fileBytes: number, countedBytes: number, quotaBytes: number }} space Of the fullest
 *   member. The quota is 0 or less if there is none.
 */

/**
 * What `keystead ui` has found by comparing its endpoints, and when it was last asked. There are no findings before its
 * first response.
 * @typedef {{ findings?: Finding[], timeMs: number }} Comparison
 */

/** A comparison opens a connection to every endpoint. */
const COMPARISON_POLL_MS = 10_000;

/** Only the metrics of the member that serves the web UI feed its charts, so the others are read less often. */
const OTHER_METRICS_POLL_MS = 10_000;

/**
 * @param {Context} context
 * @returns {Source<Cluster>}
 */
export function clusterSource(context) {
  return {
    async load({ signal, previous, publish }) {
      const status = decodeStatus(await call("maintenance/status", {}, signal));
      const listed = await readMembers(status, signal);
      const asked = listed.map((member) => (member.id === status.member ? withStatus(member, status) : member));
      // A dead member takes seconds to fail, and the first screen does not wait for it.
      if (!previous) publish(assemble(status, asked, undefined, false));
      const limited = AbortSignal.any([signal, AbortSignal.timeout(STATUS_TIMEOUT_MS)]);
      const earlier = (/** @type {bigint} */ id) => previous?.members.find((member) => member.id === id);
      const comparison = context.server === "command" ? (previous?.comparison ?? { timeMs: 0 }) : undefined;
      const [{ metrics, metricsError }, , ...members] = await Promise.all([
        readMetrics(context.server === "command" ? `../members/${status.member}/` : "../", limited),
        comparison && compare(comparison, limited),
        ...asked.map((member) => ask(context, member, earlier(member.id), limited)),
      ]);
      if (metrics) recordRates(status.member, metrics);
      const reachesOthers = members.some(({ id, state }) => state === "up" && id !== status.member);
      /** @type {Member[]} */
      const judged = members.map((member) => {
        if (member.id === status.member) return { ...member, metrics, metricsError };
        if (member.state !== "asking") return member;
        const state = stateByPeers(context, member.id, status, metrics);
        // A frozen process keeps its connections open.
        const before = earlier(member.id)?.state;
        const hasRoute = reachesOthers || before === "up" || before === "silent";
        return { ...member, state: hasRoute && state !== "down" ? "silent" : state };
      });
      return { ...assemble(status, judged, metrics), comparison };
    },
    outdated: STATUS_POLL_MS,
  };
}

/**
 * Updates the comparison. A dead endpoint takes seconds to fail, so only the first findings are awaited, until `signal`.
 * Later ones arrive in the background, and show with the next poll.
 * @param {Comparison} comparison
 * @param {AbortSignal} signal
 */
async function compare(comparison, signal) {
  if (Date.now() - comparison.timeMs < COMPARISON_POLL_MS) return;
  comparison.timeMs = Date.now();
  const updated = readComparison().then((findings) => (comparison.findings = findings));
  if (comparison.findings) return;
  await Promise.race([updated, new Promise((resolve) => signal.addEventListener("abort", resolve))]);
}

/** @returns {Promise<Finding[]>} */
async function readComparison() {
  try {
    /** @type {unknown} */
    const findings = JSON.parse(await fetchText("../comparison", undefined));
    return /** @type {Finding[]} */ (findings);
  } catch (error) {
    const advice = `Cause: ${error instanceof Error ? error.message : String(error)}.`;
    return [{ tone: "neutral", sentence: "The endpoints could not be compared.", advice }];
  }
}

/**
 * A learner lists no members, so it stands alone.
 * @param {Status} own
 * @param {AbortSignal} signal
 * @returns {Promise<Member[]>}
 */
async function readMembers(own, signal) {
  const list = own.isLearner ? undefined : await call("cluster/member/list", {}, signal).catch(ignore("role"));
  if (!list) return [{ id: own.member, name: hexId(own.member), urls: [], isLearner: true, state: "asking" }];
  const { members = [] } = list;
  /** @type {Member[]} */
  const decoded = members.map(({ ID, name, clientURLs = [], isLearner = false }) => ({
    id: BigInt(ID),
    name: name ?? hexId(BigInt(ID)),
    urls: clientURLs,
    isLearner,
    state: clientURLs.length > 0 ? "asking" : "unstarted",
  }));
  return decoded.sort((a, b) => ascending(a.name, b.name));
}

/**
 * An address that serves no metrics, as with `--listen-client-http-urls`, rejects the request at once.
 * @param {string} base
 * @param {AbortSignal} signal
 * @returns {Promise<Pick<Member, "metrics" | "metricsError">>}
 */
async function readMetrics(base, signal) {
  try {
    const text = await fetchText(`${base}metrics`, signal, { headers: authorization(session.login?.token) });
    return { metrics: new Metrics(text) };
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return signal.aborted || error.status === 500 ? { metricsError: error.message } : {};
  }
}

/**
 * @param {Context} context
 * @param {Member} member
 * @param {Member | undefined} before
 * @param {AbortSignal} signal
 * @returns {Promise<Member>}
 */
async function ask(context, member, before, signal) {
  if (member.state !== "asking") return member;
  for (const base of basesOf(context, member)) {
    const response = post(base, "maintenance/status", {}, { signal, token: session.login?.token });
    const status = await response.then(decodeStatus, () => undefined);
    // Seen from the browser, an address such as localhost may lead to another server.
    if (status?.member !== member.id) continue;
    const { metrics, metricsTimeMs = 0 } = before ?? {};
    if (Date.now() - metricsTimeMs < OTHER_METRICS_POLL_MS)
      return { ...withStatus(member, status), metrics, metricsTimeMs };
    const read = await readMetrics(base, signal);
    return { ...withStatus(member, status), ...read, metricsTimeMs: read.metricsError ? 0 : Date.now() };
  }
  return member;
}

/**
 * The addresses of a member that the content security policy lets the web UI call.
 * @param {Context} context
 * @param {Member} member
 */
export function basesOf({ server, origins = [] }, { id, urls }) {
  if (server === "command") return [`../members/${id}/`];
  return urls.flatMap((url) => {
    if (!URL.canParse(url)) return [];
    const { protocol, hostname, port, origin } = new URL(url);
    const withHost = (/** @type {string} */ host) =>
      `${protocol}//${host}:${port || (protocol === "https:" ? 443 : 80)}`;
    const isListed = origins.includes(withHost(hostname)) || origins.includes(withHost("*"));
    return isListed && (protocol === "https:" || location.protocol === "http:") ? [`${origin}/`] : [];
  });
}

/**
 * @param {Member} member
 * @param {Status} status
 * @returns {Member}
 */
function withStatus(member, status) {
  return { ...member, state: "up", status };
}

/**
 * Decides about a member that did not respond. The browser may only lack a route to it, so its peers' view counts.
 * @param {Context} context
 * @param {bigint} id
 * @param {Status} own
 * @param {Metrics | undefined} metrics
 * @returns {Member["state"]}
 */
function stateByPeers(context, id, own, metrics) {
  const links = metrics?.sum("etcd_network_active_peers", `Remote="${hexId(id)}"`);
  if (links || (!metrics && id === own.leader)) return "connected";
  return metrics || context.server === "command" ? "down" : "unknown";
}

/**
 * @param {Status} status
 * @param {Member[]} members
 * @param {Metrics | undefined} metrics
 * @returns {Cluster}
 */
export function assemble(status, members, metrics, isComplete = true) {
  const statuses = members.flatMap((member) => member.status ?? []);
  // The other members were asked later, so entries that were committed meanwhile do not count as lag.
  const leader = statuses.find(({ member }) => member === status.leader) ?? status;
  const lagOf = (/** @type {Status} */ { appliedIndex }) => Math.max(0, Number(leader.committedIndex - appliedIndex));
  const { usedBytes, fileBytes } = statuses.reduce((a, b) => (b.fileBytes > a.fileBytes ? b : a), status);
  // etcd counts its whole file against the quota, and Keystead only the part that is in use.
  const countedBytes = metrics && !isKeystead(metrics) ? fileBytes : usedBytes;
  const quotaBytes = status.quotaBytes || (metrics?.sum("etcd_server_quota_backend_bytes") ?? 0);
  return {
    status,
    members: members.map((member) => ({ ...member, lag: member.status && lagOf(member.status) })),
    metrics,
    isComplete,
    space: { usedBytes, fileBytes, countedBytes, quotaBytes },
  };
}

/**
 * The id of the leader. 0 also if it is down, because its followers still report it for a while.
 * @param {Member[]} members
 * @param {Status} status
 */
export function leaderOf(members, { leader }) {
  return members.some(({ id, state }) => id === leader && state === "down") ? 0n : leader;
}

/** @param {Metrics} metrics */
export function isKeystead(metrics) {
  return metrics.sum("keystead_cluster_format") !== undefined;
}

/**
 * The product with its own version, as in "Keystead 0.2.0". Unknown without metrics, because the status of Keystead has
 * a version of etcd.
 * @param {Member} member
 */
export function releaseOf({ metrics, status }) {
  if (!metrics || !status) return undefined;
  const version = metrics.samples("keystead_build_info")[0]?.labels.get("version");
  return version ? `Keystead ${version}` : isKeystead(metrics) ? "Keystead" : `etcd ${status.version}`;
}

/**
 * The release with the commit, as in "Keystead 0.2.0+1a2b3c4", if the member reports both.
 * @param {Member} member
 */
export function buildOf(member) {
  const release = releaseOf(member);
  const commit = member.metrics?.samples("keystead_build_info")[0]?.labels.get("commit");
  return release && commit ? `${release}+${commit}` : undefined;
}
