// Who loads the cluster: each member reports the counts of its last seconds, and this file adds them up as rates.
// `tools/top/tests/load.json` tests this file and `keystead top`.

import { CallError, failedAs, post } from "../api/gateway.js";
import { session } from "../api/session.js";
import { basesOf } from "./cluster.js";
import { STATUS_POLL_MS, STATUS_TIMEOUT_MS } from "./status.js";

/** @import { Context, LoadResponse } from "../api/wire.d.ts" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Cluster, Member } from "./cluster.js" */
/** @typedef {{ member: Member, base: string, response: LoadResponse }} Report */
/** @typedef {{ member: Member, cause: "unsupported" | "denied" | "unreachable" }} Missing */
/**
 * @typedef {object} Client Calls, errors and bytes are for each second.
 * @property {string} id
 * @property {{ host: string, port: number, user: string, program: string }} name The host is empty for all others.
 * @property {string[]} bases The addresses of the members that it calls.
 * @property {number} connections
 * @property {number} calls
 * @property {number} errors
 * @property {number} receivedBytes
 * @property {number} sentBytes
 * @property {number} watches
 * @property {number} grantedLeases
 * @property {number} renewedLeases
 */
/** @typedef {{ path: Bytes, reads: number, writes: number, bytes: number }} Path For each second. */
/** @typedef {{ clients: Client[], paths: Path[], counted: Member[], missing: Missing[] }} Load */

/**
 * @param {Context} context
 * @param {Cluster} cluster
 * @param {boolean} byConnection
 * @returns {Source<Load>}
 */
export function loadSource(context, { members, status }, byConnection) {
  return {
    async load({ signal, previous }) {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(STATUS_TIMEOUT_MS)]);
      const started = members.filter(({ state }) => state !== "unstarted");
      const outcomes = await Promise.all(
        started.map(async (member) => {
          // Each refusal would be a line in the member's log.
          const denied = previous?.missing.find((it) => it.member.id === member.id && it.cause === "denied");
          const isOwn = context.server === "member" && member.id === status.member;
          return denied ?? ask(member, isOwn ? ["../"] : basesOf(context, member), byConnection, limited);
        }),
      );
      const reports = outcomes.filter((outcome) => "response" in outcome);
      const missing = outcomes.filter((outcome) => "cause" in outcome);
      return { ...addUp(reports), counted: reports.map(({ member }) => member), missing };
    },
    outdated: STATUS_POLL_MS,
  };
}

/**
 * @param {Member} member
 * @param {string[]} bases
 * @param {boolean} byConnection
 * @param {AbortSignal} signal
 * @returns {Promise<Report | Missing>}
 */
async function ask(member, bases, byConnection, signal) {
  for (const base of bases) {
    try {
      const options = { signal, token: session.login?.token };
      const response = await post(base, "keystead/top/load", { by_connection: byConnection }, options);
      // Seen from the browser, an address such as localhost may lead to another server.
      if (BigInt(response.member_id ?? 0) === member.id) return { member, base, response };
    } catch (error) {
      if (failedAs(error, "unsupported")) return { member, cause: "unsupported" };
      if (failedAs(error, "denied")) return { member, cause: "denied" };
    }
  }
  return { member, cause: "unreachable" };
}

/** @param {Pick<Report, "base" | "response">[]} reports */
export function addUp(reports) {
  /** @type {Map<string, Client>} */
  const clients = new Map();
  /** @type {Map<Bytes, Path>} */
  const paths = new Map();
  for (const { base, response } of reports) {
    const rate = (count = "0") => (Number(count) * 1000) / Number(response.window_ms ?? 1);
    for (const { host = "", port = 0, user = "", program = "", ...counts } of response.clients ?? []) {
      const name = { host, port, user, program };
      const id = JSON.stringify(name);
      const sum = clients.get(id);
      clients.set(id, {
        id,
        name,
        bases: [...(sum?.bases ?? []), base],
        connections: (sum?.connections ?? 0) + Number(counts.connections ?? 0),
        calls: (sum?.calls ?? 0) + rate(counts.calls),
        errors: (sum?.errors ?? 0) + rate(counts.errors),
        receivedBytes: (sum?.receivedBytes ?? 0) + rate(counts.received_bytes),
        sentBytes: (sum?.sentBytes ?? 0) + rate(counts.sent_bytes),
        watches: (sum?.watches ?? 0) + Number(counts.watches ?? 0),
        grantedLeases: (sum?.grantedLeases ?? 0) + Number(counts.granted_leases ?? 0),
        renewedLeases: (sum?.renewedLeases ?? 0) + Number(counts.renewed_leases ?? 0),
      });
    }
    for (const counts of response.paths ?? []) {
      const path = atob(counts.path ?? "");
      const { reads = 0, writes = 0, bytes = 0 } = paths.get(path) ?? {};
      paths.set(path, {
        path,
        reads: reads + rate(counts.reads),
        writes: writes + rate(counts.writes),
        bytes: bytes + rate(counts.bytes),
      });
    }
  }
  return { clients: [...clients.values()], paths: [...paths.values()] };
}

/**
 * A client usually renews the leases that it was granted, so their sum would count them twice.
 * @param {Client} client
 */
export function leasesOf({ grantedLeases, renewedLeases }) {
  return Math.max(grantedLeases, renewedLeases);
}

/**
 * Closes the connections of a row at all its members, and returns their number.
 * @param {Client} client
 */
export async function disconnect({ name, bases }) {
  const token = session.login?.token;
  const calls = bases.map((base) => post(base, "keystead/top/disconnect", { row: name }, { token }));
  const responses = await Promise.all(calls).catch((/** @type {unknown} */ error) => {
    if (!(error instanceof CallError) || error.message !== "a host or a user must be given") throw error;
    throw new CallError("refused", "a member's release cannot select one row; use `keystead top disconnect`");
  });
  return responses.reduce((sum, { connections = 0 }) => sum + Number(connections), 0);
}
