// Takes a lock away from its holder: its key moves to a lease that nothing renews. `client/tests/handovers.json` tests
// this file and the Rust client.

import { call, CallError } from "../api/gateway.js";

/** @import { KeyValue } from "../api/kv.js" */

/** The id of a handover's lease is this number plus the create revision of the key. */
const HANDOVER_LEASES = 0x7e1ea5ed00000000n;
const MAX_REVISION = 1n << 40n;

/** By default a holder has this many of its TTLs, so that a disconnected holder notices too. */
export const DEFAULT_GRACE_TTLS = 2;

/** @param {bigint} createRevision */
export function handoverLease(createRevision) {
  return HANDOVER_LEASES + createRevision;
}

/** @param {bigint} lease */
export function isHandoverLease(lease) {
  return lease > HANDOVER_LEASES && lease < HANDOVER_LEASES + MAX_REVISION;
}

/**
 * The TTL of a holder's session in seconds, or 0 if it has expired.
 * @param {KeyValue} holder
 */
export async function readTtl({ lease }) {
  return Number((await call("lease/timetolive", { ID: lease })).grantedTTL ?? 0);
}

/**
 * Notifies a holder to release within `graceSecs`. Returns the seconds that it has, or undefined if it has released.
 * @param {KeyValue} holder
 * @param {number} graceSecs
 */
export async function takeAway({ key, createRevision }, graceSecs) {
  const lease = handoverLease(createRevision);
  const move = { request_put: { key: btoa(key), lease, ignore_value: true } };
  // The server checks both branches and runs the empty one. So a user who may not write leaves no lease behind.
  await call("kv/txn", { failure: [move] });
  const secs = await grant(lease, graceSecs);
  const compare = [{ key: btoa(key), target: "CREATE", result: "EQUAL", create_revision: createRevision }];
  const { succeeded } = await call("kv/txn", { compare, success: [move] });
  return succeeded ? secs : undefined;
}

/**
 * Returns the lease's TTL. If an earlier attempt has granted it, it is renewed, so that the holder gets all of its time.
 * @param {bigint} lease
 * @param {number} graceSecs
 */
async function grant(lease, graceSecs) {
  try {
    return Number((await call("lease/grant", { ID: lease, TTL: graceSecs })).TTL);
  } catch (error) {
    if (!(error instanceof CallError) || error.message !== "lease already exists") throw error;
  }
  const renewal = await call("lease/keepalive", { ID: lease });
  const secs = Number((renewal.result ?? renewal).TTL ?? 0);
  if (secs > 0) return secs;
  throw new CallError("refused", "the lease of an earlier release could not be renewed; try again");
}
