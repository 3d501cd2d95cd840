// Reads leases. The API has no watch for them, so they are polled, one page at a time.

import { call, callEach, ignore } from "../api/gateway.js";
import { ascending } from "../api/ranges.js";

/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/**
 * @typedef {object} Lease
 * @property {bigint} id
 * @property {number} grantedSecs
 * @property {number} expiresMs When it ends unless it is renewed, by the browser's clock.
 * @property {Bytes[] | undefined} keys Undefined if the user may not read all of them.
 */

export const LEASES_PER_PAGE = 25;

const POLL_MS = 3000;

/** @param {AbortSignal} signal */
export async function listLeases(signal) {
  const { leases = [] } = await call("lease/leases", {}, signal);
  return leases.map(({ ID }) => BigInt(ID)).sort(ascending);
}

/**
 * Returns undefined if the lease has ended.
 * @param {bigint} id
 * @param {AbortSignal} signal
 * @returns {Promise<Lease | undefined>}
 */
export async function readLease(id, signal) {
  const withKeys = await call("lease/timetolive", { ID: id, keys: true }, signal).catch(ignore("denied"));
  const answer = withKeys ?? (await call("lease/timetolive", { ID: id }, signal));
  const remainingSecs = Number(answer.TTL ?? 0);
  if (remainingSecs < 0) return undefined;
  const keys = withKeys && (withKeys.keys ?? []).map((key) => atob(key)).sort(ascending);
  return { id, grantedSecs: Number(answer.grantedTTL ?? 0), expiresMs: Date.now() + remainingSecs * 1000, keys };
}

/**
 * @param {number} page Counts from 0. The last page stands in for those beyond it.
 * @returns {Source<{ leases: Lease[], total: number, page: number }>}
 */
export function leasePageSource(page) {
  return {
    async load({ signal }) {
      const ids = await listLeases(signal);
      const shown = Math.max(0, Math.min(page, Math.ceil(ids.length / LEASES_PER_PAGE) - 1));
      const wanted = ids.slice(shown * LEASES_PER_PAGE, (shown + 1) * LEASES_PER_PAGE);
      const leases = await callEach(wanted, (id) => readLease(id, signal));
      return { leases: leases.filter((lease) => lease !== undefined), total: ids.length, page: shown };
    },
    outdated: POLL_MS,
  };
}

/**
 * @param {bigint} id
 * @returns {Source<{ lease: Lease | undefined }>}
 */
export function leaseSource(id) {
  return {
    load: async ({ signal }) => ({ lease: await readLease(id, signal) }),
    outdated: POLL_MS,
  };
}
