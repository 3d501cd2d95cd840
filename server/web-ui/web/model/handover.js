// Takes a lock away from its holder, as `client/src/lock/handover.rs` does: its key moves to a lease that nothing renews.

import { call, CallError } from "../api/gateway.js";

/** @import { KeyValue } from "../api/kv.js" */

/** The id of a handover's lease is this number plus the create revision of the key. */
const HANDOVER_LEASES = 0x7e1ea5ed00000000n;
const MAX_REVISION = 1n << 40n;

/** By default a holder has this many of its TTLs, so that one that is cut off has noticed too. */
export const DEFAULT_GRACE_TTLS = 2;

/** @param {bigint} lease */
export function isHandoverLease(lease) {
  return lease > HANDOVER_LEASES && lease < HANDOVER_LEASES + MAX_REVISION;
}

/**
 * The TTL of a holder's session in seconds, or 0 if it has ended.
 * @param {KeyValue} holder
 */
export async function readTtl({ lease }) {
  return Number((await call("lease/timetolive", { ID: lease })).grantedTTL ?? 0);
}

/**
 * Tells a holder to let go within `graceSecs`. Returns the seconds that it has, or undefined if it has let go already.
 * @param {KeyValue} holder
 * @param {number} graceSecs
 */
export async function takeAway({ key, createRevision }, graceSecs) {
  const lease = HANDOVER_LEASES + createRevision;
  const move = { request_put: { key: btoa(key), lease, ignore_value: true } };
  // The server checks both branches and runs the empty one. So a user who may not write leaves no lease behind.
  await call("kv/txn", { failure: [move] });
  const secs = await grant(lease, graceSecs);
  const compare = [{ key: btoa(key), target: "CREATE", result: "EQUAL", create_revision: createRevision }];
  const { succeeded } = await call("kv/txn", { compare, success: [move] });
  return succeeded ? secs : undefined;
}

/**
 * Returns the seconds that the lease has left. An earlier attempt may have granted it.
 * @param {bigint} lease
 * @param {number} graceSecs
 */
async function grant(lease, graceSecs) {
  const earlier = await call("lease/timetolive", { ID: lease });
  if (!earlier.grantedTTL) return Number((await call("lease/grant", { ID: lease, TTL: graceSecs })).TTL);
  const secs = Number(earlier.TTL ?? 0);
  if (secs * DEFAULT_GRACE_TTLS >= graceSecs) return secs;
  throw new CallError("refused", `an earlier release has only ${secs} s left; try again after them`);
}
