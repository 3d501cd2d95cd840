// Asks for a user and a password. It replaces the whole page, so nothing is shown or loaded without a login.
//
// What the page holds belongs to one user. It is kept while that user is asked to log in again, so that a draft
// survives. For any other user the page is loaded anew, which leaves no state for a module to forget.

import { failedAs, post } from "../api/gateway.js";
import { isLoggedOut, recordLogout, session, setLogin } from "../api/session.js";
import { h } from "../dom/element.js";
import { redraw } from "../dom/redraw.js";
import { href, route } from "../dom/route.js";
import { lacksLeader } from "../model/status.js";
import { REGAIN_QUORUM } from "../model/verdict.js";
import { closeDialog } from "../widgets/dialog.js";
import { notice } from "../widgets/notice.js";

const REASONS = {
  missing: "This cluster requires a login.",
  expired: "Your login has expired, or your password has changed. Log in again to continue.",
  outdated: "Users or roles have changed, which ends all logins to this cluster. Log in again to continue.",
  refused:
    "The password that keystead ui was started with is no longer valid. Log in, or restart keystead ui with the new password.",
};

const form = { user: session.login?.user ?? "", password: "", isBusy: false, error: "" };

/**
 * Whose data the page holds. The user is unknown if no login was needed.
 * @type {{ user: string | undefined } | undefined}
 */
let viewer = session.login && { user: session.login.user };

/** @param {string | undefined} user */
export function recordViewer(user) {
  viewer ??= { user };
}

export function loginView() {
  const field = (/** @type {"user" | "password"} */ name, /** @type {object} */ attributes) => {
    const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => (form[name] = target.value);
    return h("input", { name, value: form[name], oninput, required: true, ...attributes });
  };
  const mounted = (/** @type {HTMLElement} */ element) => element.querySelectorAll("input")[form.user ? 1 : 0]?.focus();
  return h(
    "main.login",
    h(
      "form.card.stack",
      { onsubmit, mounted },
      h("img", { src: "icon.svg", alt: "" }),
      h("h1", "Log in"),
      h("p.muted", session.challenge && REASONS[session.challenge]),
      h("label.field", "User", field("user", { autocomplete: "username", autocapitalize: "off" })),
      h("label.field", "Password", field("password", { type: "password", autocomplete: "current-password" })),
      form.error && notice("bad", form.error),
      h("button.primary", { "aria-busy": String(form.isBusy) }, "Log in"),
    ),
  );
}

/** @param {Event} event */
function onsubmit(event) {
  event.preventDefault();
  if (!form.isBusy) void logIn(form.user, form.password);
}

/**
 * @param {string} user
 * @param {string} password
 */
async function logIn(user, password) {
  [form.isBusy, form.error] = [true, ""];
  try {
    const { token } = await post("../", "auth/authenticate", { name: user, password }, {});
    setLogin({ user, token });
    if (viewer && viewer.user !== user) return startOver();
  } catch (error) {
    const { message } = /** @type {Error} */ (error);
    if (message.includes("authentication is not enabled")) setLogin(undefined);
    else if (failedAs(error, "unavailable") && (await lacksLeader()))
      form.error = `The login failed: there is no leader. ${REGAIN_QUORUM}`;
    else
      form.error = message.includes("invalid user ID")
        ? "The user or the password is wrong."
        : `The login failed: ${message}.`;
  }
  [form.isBusy, form.password] = [false, ""];
  redraw();
}

export function logOut() {
  if (session.login) recordLogout(session.login.user);
  setLogin(undefined);
  startOver();
}

/** Logs this tab out if its user has logged out in another one. */
export function followLogout() {
  if (!session.login || !isLoggedOut(session.login)) return;
  setLogin(undefined);
  startOver();
}

/** Drops all that was seen or drafted, including the key or the search in the address. */
function startOver() {
  // Until the reload is done, only the form is drawn.
  [session.challenge, form.password] = ["missing", ""];
  closeDialog();
  redraw();
  history.replaceState(null, "", href(route().view));
  location.reload();
}
