// Finds out who the user is, and which keys they may read. The server refuses a range that is readable only in part,
// so every read of the web UI is limited to these ranges.

import { call, callEach, ignore, readContext } from "../api/gateway.js";
import { checkReadable } from "../api/kv.js";
import { ALL_KEYS, decodeRange, merged } from "../api/ranges.js";
import { session } from "../api/session.js";
import { reachesLeader } from "./status.js";

/** @import { Range } from "../api/ranges.js" */
/** @import { Context } from "../api/wire.d.ts" */
/** @import { Source } from "../dom/live.js" */
/**
 * @typedef {object} Access
 * @property {Context} context
 * @property {string | undefined} user Unknown without a login or the credentials of `keystead ui`.
 * @property {Range[]} readable
 * @property {boolean} isLimited Whether the server refuses some keys.
 */
/** @typedef {{ name: string, permissions: { range: Range, reads: boolean, writes: boolean }[] }} Role */

const POLL_MS = 15_000;

/** How often one permission is checked. */
const PERMISSION_POLL_MS = 2000;

/** @type {Source<Access>} */
export const accessSource = {
  async load({ signal, previous }) {
    const [context, readsAll] = await Promise.all([
      // The context is read once, because it belongs to the content security policy of this document.
      previous?.context ?? readContext(signal),
      // A member that serves no keys to any user, such as that of a demoted cluster, must still show its state.
      checkReadable(ALL_KEYS, signal)
        .catch(ignore("role"))
        .then(() => true, ignore("denied")),
    ]);
    const user = session.login?.user ?? context.lent?.user ?? undefined;
    const isLimited = !readsAll;
    if (!isLimited || user === undefined) return { context, user, readable: [ALL_KEYS], isLimited };
    // While the user's roles cannot be read, each read shows whether it is allowed.
    const readable = (await reachesLeader(signal))
      ? await readableBy(user, signal)
      : (previous?.readable ?? [ALL_KEYS]);
    return { context, user, readable, isLimited };
  },
  outdated: POLL_MS,
};

/**
 * Fails when the user may no longer read a range.
 * @param {Range} range
 * @returns {Source<unknown>}
 */
export function permissionSource(range) {
  return { load: ({ signal }) => checkReadable(range, signal), outdated: PERMISSION_POLL_MS };
}

/**
 * @param {string} user
 * @param {AbortSignal} signal
 */
async function readableBy(user, signal) {
  const roles = await callEach(await readRolesOf(user, signal), (name) => readRole(name, signal));
  const permissions = roles.flatMap((role) => role.permissions);
  return merged(permissions.filter(({ reads }) => reads).map(({ range }) => range));
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 */
export async function readRolesOf(name, signal) {
  return (await call("auth/user/get", { name }, signal)).roles ?? [];
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Role>}
 */
export async function readRole(name, signal) {
  // A user may have the role root without that role having been added.
  if (name === "root") return { name, permissions: [{ range: ALL_KEYS, reads: true, writes: true }] };
  const { perm = [] } = await call("auth/role/get", { role: name }, signal);
  const permissions = perm.map(({ permType = "READ", ...range }) => ({
    range: decodeRange(range),
    reads: permType !== "WRITE",
    writes: permType !== "READ",
  }));
  return { name, permissions };
}
