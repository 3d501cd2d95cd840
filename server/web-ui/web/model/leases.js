// Reads leases. The API has no watch for them, so they are polled, one page at a time.

import { call, callEach, ignore } from "../api/gateway.js";
import { Pager } from "../api/pager.js";
import { ascending } from "../api/ranges.js";
import { hexId, leaseId } from "../formats/units.js";
import { groupBy } from "./group.js";
import { listsLeasesOfKeys, reachesLeader } from "./status.js";

/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/**
 * @typedef {object} Lease
 * @property {bigint} id
 * @property {{ grantedSecs: number, expiresMs: number } | undefined} time It expires then, by the browser's clock, unless it
 *   is renewed. Undefined if the member cannot report it.
 * @property {Bytes[] | undefined} keys Undefined if the user may not read all of them.
 */

export const LEASES_PER_PAGE = 25;

/** How many keys are asked for their leases, if the user may not list them. */
export const MAX_EXAMINED_KEYS = 4000;

const POLL_MS = 3000;

const ID_DIGITS = 16;

/** @param {AbortSignal} signal */
export async function listLeases(signal) {
  const { leases = [] } = await call("lease/leases", {}, signal);
  return leases.map(({ ID }) => BigInt(ID)).sort(ascending);
}

/**
 * Returns undefined if the lease has expired or was revoked.
 * @param {bigint} id
 * @param {AbortSignal} signal
 * @returns {Promise<Lease | undefined>}
 */
export async function readLease(id, signal) {
  const withKeys = await call("lease/timetolive", { ID: id, keys: true }, signal).catch(ignore("denied"));
  const response = withKeys ?? (await call("lease/timetolive", { ID: id }, signal));
  const remainingSecs = Number(response.TTL ?? 0);
  if (remainingSecs < 0) return undefined;
  const keys = withKeys && (withKeys.keys ?? []).map((key) => atob(key)).sort(ascending);
  const time = { grantedSecs: Number(response.grantedTTL ?? 0), expiresMs: Date.now() + remainingSecs * 1000 };
  return { id, time, keys };
}

/**
 * @param {Range[]} readable
 * @param {string} digits The beginning of the wanted ids, in hexadecimal or decimal. Empty for all.
 * @param {number} page Counts from 0. A number beyond the last page selects the last page.
 * @returns {Source<{ leases: Lease[], total: number, page: number, isAll: boolean, hasTimes: boolean }>}
 */
export function leasePageSource(readable, digits, page) {
  return {
    async load({ signal }) {
      const hasTimes = await reachesLeader(signal);
      const exact = hasTimes ? await callEach(idsSpelled(digits), (id) => readLease(id, signal)) : [];
      const named = exact.filter((lease) => lease !== undefined);
      // A link has the whole id, and needs no list of all leases.
      if (named.length > 0 && digits.length >= ID_DIGITS) {
        return { leases: named, total: named.length, page: 0, isAll: true, hasTimes };
      }
      const all = hasTimes ? await listLeases(signal).catch(ignore("denied")) : undefined;
      const ofKeys = all ? [] : await leasesOfKeys(readable, signal);
      const listed = (all ?? ofKeys.map(({ id }) => id)).filter((id) => beginsWith(id, digits));
      const ids = [...new Set([...named.map(({ id }) => id), ...listed])];
      const shown = Math.max(0, Math.min(page, Math.ceil(ids.length / LEASES_PER_PAGE) - 1));
      const wanted = ids.slice(shown * LEASES_PER_PAGE, (shown + 1) * LEASES_PER_PAGE);
      const leases = hasTimes
        ? await callEach(wanted, (id) => readLease(id, signal))
        : ofKeys.filter(({ id }) => wanted.includes(id));
      return {
        leases: leases.filter((lease) => lease !== undefined),
        total: ids.length,
        page: shown,
        isAll: all !== undefined,
        hasTimes,
      };
    },
    outdated: POLL_MS,
  };
}

/**
 * The ids that are written with exactly these digits. `-w json` prints them in decimal.
 * @param {string} digits
 */
function idsSpelled(digits) {
  const hexadecimal = /^[0-9a-f]{1,16}$/.test(digits) ? [BigInt.asIntN(64, BigInt(`0x${digits}`))] : [];
  const decimal = /^-?\d+$/.test(digits) ? [BigInt(digits)] : [];
  return [...new Set([...hexadecimal, ...decimal])].filter((id) => id !== 0n && id === BigInt.asIntN(64, id));
}

/**
 * @param {bigint} id
 * @param {string} digits
 */
function beginsWith(id, digits) {
  return digits === "" || [leaseId(id), hexId(id), `${id}`].some((spelling) => spelling.startsWith(digits));
}

/**
 * The server lists leases only with a leader, and only for a user who may read the keys of all of them.
 * @param {Range[]} readable
 * @param {AbortSignal} signal
 * @returns {Promise<Lease[]>}
 */
async function leasesOfKeys(readable, signal) {
  const pager = new Pager(readable, (await listsLeasesOfKeys(signal)) ? "keys" : "values");
  const entries = [];
  while (!pager.done && entries.length < MAX_EXAMINED_KEYS) {
    const page = await pager.next(signal, MAX_EXAMINED_KEYS - entries.length);
    entries.push(...page.map(({ key, lease }) => ({ key, lease })));
  }
  const leased = entries.filter(({ lease }) => lease !== 0n);
  const groups = [...groupBy(leased, ({ lease }) => lease)].sort(([a], [b]) => ascending(a, b));
  return groups.map(([id, own]) => ({ id, time: undefined, keys: own.map(({ key }) => key) }));
}
