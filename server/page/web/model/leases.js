// Reads leases. The API has no watch for them, so they are polled, one page at a time.

import { call, callEach, ignore } from "../api/gateway.js";
import { Pager } from "../api/pager.js";
import { ascending } from "../api/ranges.js";

/** @import { Range } from "../api/ranges.js" */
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

/** How many keys are asked for their leases, if the user may not list them. */
export const MAX_EXAMINED_KEYS = 4000;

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
 * @param {Range[]} readable
 * @param {number} page Counts from 0. The last page stands in for those beyond it.
 * @returns {Source<{ leases: Lease[], total: number, page: number, isAll: boolean }>}
 */
export function leasePageSource(readable, page) {
  return {
    async load({ signal }) {
      const all = await listLeases(signal).catch(ignore("denied"));
      const ids = all ?? (await leasesOfKeys(readable, signal));
      const shown = Math.max(0, Math.min(page, Math.ceil(ids.length / LEASES_PER_PAGE) - 1));
      const wanted = ids.slice(shown * LEASES_PER_PAGE, (shown + 1) * LEASES_PER_PAGE);
      const leases = await callEach(wanted, (id) => readLease(id, signal));
      return {
        leases: leases.filter((lease) => lease !== undefined),
        total: ids.length,
        page: shown,
        isAll: all !== undefined,
      };
    },
    outdated: POLL_MS,
  };
}

/**
 * The server lists leases only for a user who may read the keys of all of them.
 * @param {Range[]} readable
 * @param {AbortSignal} signal
 */
async function leasesOfKeys(readable, signal) {
  const pager = new Pager(readable, "keys");
  const leases = [];
  while (!pager.done && leases.length < MAX_EXAMINED_KEYS) {
    leases.push(...(await pager.next(signal, MAX_EXAMINED_KEYS - leases.length)).map(({ lease }) => lease));
  }
  return [...new Set(leases)].filter((lease) => lease !== 0n).sort(ascending);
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
