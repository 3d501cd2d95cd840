// Asks for a user and a password. It replaces the whole page, so nothing is shown or loaded without a login.

import { failedAs, post } from "../api/gateway.js";
import { session, setLogin } from "../api/session.js";
import { h } from "../dom/element.js";
import { redraw } from "../dom/redraw.js";
import { lacksLeader } from "../model/status.js";
import { REGAIN_QUORUM } from "../model/verdict.js";
import { notice } from "../widgets/notice.js";

const form = { user: session.login?.user ?? "", password: "", isBusy: false, error: "" };

export function loginView() {
  const field = (/** @type {"user" | "password"} */ name, /** @type {object} */ attributes) => {
    const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => (form[name] = target.value);
    return h("input", { name, value: form[name], oninput, required: true, ...attributes });
  };
  const mounted = (/** @type {HTMLElement} */ element) => element.querySelectorAll("input")[form.user ? 1 : 0]?.focus();
  const reason =
    session.challenge === "expired"
      ? "Your login has expired. Log in again to continue."
      : "This cluster requires a login.";
  return h(
    "main.login",
    h(
      "form.card.stack",
      { onsubmit, mounted },
      h("img", { src: "icon.svg", alt: "" }),
      h("h1", "Log in"),
      h("p.muted", reason),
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

/** A reload drops all that the user has seen or drafted. */
export function logOut() {
  setLogin(undefined);
  location.reload();
}
