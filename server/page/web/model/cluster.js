// Reads the members, the status of each, and the metrics of the one that answers the page.

import { authorization, call, fetchText, post } from "../api/gateway.js";
import { ascending } from "../api/ranges.js";
import { session } from "../api/session.js";
import { Metrics } from "../formats/prometheus.js";
import { hexId } from "../formats/units.js";
import { recordRates } from "./rates.js";
import { decodeStatus, STATUS_POLL_MS, STATUS_TIMEOUT_MS } from "./status.js";

/** @import { Context } from "../api/wire.d.ts" */
/** @import { Source } from "../dom/live.js" */
/** @import { Status } from "./status.js" */
/**
 * @typedef {object} Member
 * @property {bigint} id
 * @property {string} name
 * @property {string[]} urls
 * @property {boolean} isLearner
 * @property {"asking" | "up" | "connected" | "silent" | "down" | "unstarted" | "unknown"} state A member that does not
 *   answer the page while its peers reach it is `connected`, or `silent` if the page should be able to reach it too.
 * @property {Status | undefined} [status]
 * @property {number | undefined} [lag] How many committed entries it has not applied.
 */
/**
 * @typedef {object} Cluster
 * @property {Status} status Of the member that answers the page.
 * @property {Member[]} members
 * @property {Metrics | undefined} metrics
 * @property {{ usedBytes: number, fileBytes: number, countedBytes: number, quotaBytes: number }} space Of the fullest
 *   member. The quota is 0 or less if there is none.
 */

/**
 * @param {Context} context
 * @returns {Source<Cluster>}
 */
export function clusterSource(context) {
  return {
    async load({ signal, previous, publish }) {
      const [answer, listed] = await Promise.all([call("maintenance/status", {}, signal), readMembers(signal)]);
      const status = decodeStatus(answer);
      const asked = listed.map((member) => (member.id === status.member ? answering(member, status) : member));
      // A dead member takes seconds to fail, and the first screen does not wait for it.
      if (!previous) publish(assemble(status, asked, undefined));
      const limited = AbortSignal.any([signal, AbortSignal.timeout(STATUS_TIMEOUT_MS)]);
      const [metrics, ...members] = await Promise.all([
        readMetrics(context, status.member, limited),
        ...asked.map((member) => ask(context, member, limited)),
      ]);
      const reachesOthers = members.some(({ id, state }) => state === "up" && id !== status.member);
      /** @type {Member[]} */
      const judged = members.map((member) => {
        if (member.state !== "asking") return member;
        const state = stateByPeers(context, member.id, status, metrics);
        // A frozen process keeps its connections open.
        const before = previous?.members.find(({ id }) => id === member.id)?.state;
        const hasRoute = reachesOthers || before === "up" || before === "silent";
        return { ...member, state: hasRoute && state !== "down" ? "silent" : state };
      });
      return assemble(status, judged, metrics);
    },
    outdated: STATUS_POLL_MS,
  };
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Member[]>}
 */
async function readMembers(signal) {
  const { members = [] } = await call("cluster/member/list", {}, signal);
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
 * @param {Context} context
 * @param {bigint} member
 * @param {AbortSignal} signal
 */
async function readMetrics(context, member, signal) {
  const base = context.server === "command" ? `../members/${member}/` : "../";
  const text = await fetchText(`${base}metrics`, signal, { headers: authorization(session.login?.token) }).catch(
    () => undefined,
  );
  if (text === undefined) return undefined;
  const metrics = new Metrics(text);
  recordRates(member, metrics);
  return metrics;
}

/**
 * @param {Context} context
 * @param {Member} member
 * @param {AbortSignal} signal
 */
async function ask(context, member, signal) {
  if (member.state !== "asking") return member;
  for (const base of basesOf(context, member)) {
    const answer = post(base, "maintenance/status", {}, { signal, token: session.login?.token });
    const status = await answer.then(decodeStatus, () => undefined);
    // Seen from the browser, an address such as localhost may lead to another server.
    if (status?.member === member.id) return answering(member, status);
  }
  return member;
}

/**
 * The addresses of a member that the content security policy lets the page call.
 * @param {Context} context
 * @param {Member} member
 */
function basesOf({ server, origins = [] }, { id, urls }) {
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
function answering(member, status) {
  return { ...member, state: "up", status };
}

/**
 * Decides about a member that did not answer. The browser may only lack a route to it, so its peers' view counts.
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
function assemble(status, members, metrics) {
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
    space: { usedBytes, fileBytes, countedBytes, quotaBytes },
  };
}

/** @param {Metrics} metrics */
export function isKeystead(metrics) {
  return metrics.sum("keystead_cluster_format") !== undefined;
}
