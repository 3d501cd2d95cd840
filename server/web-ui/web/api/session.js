// The login of this tab. The token survives a reload and ends with the tab. The password is never stored.

/** @typedef {{ user: string, token: string }} Login */

/** One origin may serve several clusters below different paths. */
const ITEM = `keystead.login ${location.pathname}`;

export const session = {
  login: restore(),
  /**
   * Why the server asks for a login.
   * @type {"missing" | "expired" | undefined}
   */
  challenge: undefined,
};

/** @param {Login | undefined} login */
export function setLogin(login) {
  session.login = login;
  session.challenge = undefined;
  try {
    if (login) sessionStorage.setItem(ITEM, JSON.stringify(login));
    else sessionStorage.removeItem(ITEM);
  } catch {
    // The browser forbids storage, so the login lasts until the next reload.
  }
}

/** @returns {Login | undefined} */
function restore() {
  try {
    /** @type {unknown} */
    const stored = JSON.parse(sessionStorage.getItem(ITEM) ?? "null");
    return /** @type {Login | null} */ (stored) ?? undefined;
  } catch {
    return undefined;
  }
}
