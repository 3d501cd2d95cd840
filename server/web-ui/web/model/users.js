// Reads users and roles. Root sees all of them, and another user sees only their own.

import { call, callEach, CallError, ignore } from "../api/gateway.js";
import { readRole, readRolesOf } from "./access.js";
import { reachesLeader } from "./status.js";

/** @import { Source } from "../dom/live.js" */
/** @import { Role } from "./access.js" */
/**
 * @typedef {object} Accounts
 * @property {{ name: string, roles: string[] }[]} users
 * @property {Role[]} roles
 * @property {boolean} isEnabled
 * @property {boolean} isTruncated
 * @property {string | undefined} revision Of users and roles. Undefined unless the user may list them.
 */

/** The most users, and the most roles, that are read. Each takes a call. */
export const MAX_ACCOUNTS = 500;

const POLL_MS = 5000;

/**
 * @param {string | undefined} self
 * @returns {Source<Accounts>}
 */
export function accountsSource(self) {
  return {
    async load({ signal, previous }) {
      if (!(await reachesLeader(signal)))
        throw new CallError("unavailable", "only the leader of the primary cluster reports the users");
      const status = await call("auth/status", {}, signal).catch(ignore("denied"));
      const [isEnabled, revision] = [status ? (status.enabled ?? false) : true, status?.authRevision];
      if (revision && previous?.revision === revision) return { ...previous, isEnabled };
      const all = await call("auth/user/list", {}, signal).catch(ignore("denied"));
      const userNames = all ? (all.users ?? []) : self === undefined ? [] : [self];
      const users = await callEach(userNames.slice(0, MAX_ACCOUNTS), async (name) => ({
        name,
        roles: await readRolesOf(name, signal),
      }));
      const roleNames = all
        ? ((await call("auth/role/list", {}, signal)).roles ?? [])
        : users.flatMap(({ roles }) => roles);
      const roles = await callEach(roleNames.slice(0, MAX_ACCOUNTS), (name) => readRole(name, signal));
      const isTruncated = Math.max(userNames.length, roleNames.length) > MAX_ACCOUNTS;
      return { users, roles, isEnabled, isTruncated, revision: all && (revision ?? "0") };
    },
    outdated: POLL_MS,
  };
}
