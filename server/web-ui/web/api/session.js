// The login of this tab. The token survives a reload, and ends with the tab or when its user logs out in any tab. The
// password is never stored.

/** @typedef {{ user: string, token: string, lastLogout: string | null }} Login It ends with the next logout. */

/** One origin may serve several clusters below different paths. */
const ITEM = `keystead.login ${location.pathname}`;

export const session = {
  login: restore(),
  /**
   * Why the server asks for a login. A token is `outdated` by any change of users or roles, and the password of
   * `keystead ui` is `refused`.
   * @type {"missing" | "expired" | "outdated" | "refused" | undefined}
   */
  challenge: undefined,
};

/** @param {{ user: string, token: string } | undefined} granted */
export function setLogin(granted) {
  session.login = granted && { ...granted, lastLogout: lastLogoutOf(granted.user) };
  session.challenge = undefined;
  try {
    if (session.login) sessionStorage.setItem(ITEM, JSON.stringify(session.login));
    else sessionStorage.removeItem(ITEM);
  } catch {
    // The browser forbids storage, so the login lasts until the next reload.
  }
}

/**
 * Ends the logins of a user in the other tabs. A mark in the shared storage also reaches a tab that is not running now.
 * @param {string} user
 */
export function recordLogout(user) {
  try {
    localStorage.setItem(logoutItem(user), `${Date.now()}`);
  } catch {
    // Without storage, no other tab can have a copy of the token.
  }
}

/** @param {Login} login */
export function isLoggedOut({ user, lastLogout }) {
  return lastLogout !== lastLogoutOf(user);
}

/** @param {string} user */
function lastLogoutOf(user) {
  try {
    return localStorage.getItem(logoutItem(user));
  } catch {
    return null;
  }
}

/** @param {string} user */
function logoutItem(user) {
  return `keystead.logout ${location.pathname} ${user}`;
}

/** @returns {Login | undefined} */
function restore() {
  try {
    /** @type {unknown} */
    const stored = JSON.parse(sessionStorage.getItem(ITEM) ?? "null");
    return stored ? { lastLogout: null, .../** @type {{ user: string, token: string }} */ (stored) } : undefined;
  } catch {
    return undefined;
  }
}
