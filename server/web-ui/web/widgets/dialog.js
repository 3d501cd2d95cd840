// The one modal dialog. Its state lives outside the document, so a draft survives if its user must log in again.

import { failedAs } from "../api/gateway.js";
import { h } from "../dom/element.js";
import { follow, refresh } from "../dom/live.js";
import { redraw } from "../dom/redraw.js";
import { permissionSource } from "../model/access.js";
import { changesAllowed } from "./changes.js";
import { announce, notice } from "./notice.js";

/** @import { Range } from "../api/ranges.js" */
/** @import { Content } from "../dom/element.js" */
/**
 * @typedef {object} Form
 * @property {string} title
 * @property {Content} body
 * @property {Range | undefined} [shows] The keys whose data it shows. It closes when the user may no longer read them.
 * @property {boolean} [hasDraft] Whether closing the dialog would lose what the user has typed.
 * @property {Action} [action] Without one, the dialog can only be closed.
 */
/**
 * @typedef {object} Action
 * @property {string} label
 * @property {boolean} [isDangerous]
 * @property {boolean} [isDisabled]
 * @property {boolean} [needsButton] Enter in a field does not run it.
 * @property {() => Promise<string | Undoable | undefined>} run Returns a confirmation, or undefined to keep the dialog open.
 */
/** @typedef {{ text: string, undo: (() => void) | undefined }} Undoable */
/**
 * @typedef {object} Dialog
 * @property {() => Form} draw
 * @property {boolean} isBusy
 * @property {number} round How often an action has kept it open to ask something new, as after a conflict.
 * @property {boolean} [asksToDiscard]
 * @property {string | undefined} [error]
 * @property {HTMLDialogElement} [element]
 */

/** @type {Dialog | undefined} */
let current;

/** @param {() => Form} draw */
export function openDialog(draw) {
  current = { draw, isBusy: false, round: 0 };
  redraw();
}

export function hasDraft() {
  return current?.draw().hasDraft ?? false;
}

/** Closes the dialog, or asks first if it has a draft. */
export function dismissDialog() {
  if (current && hasDraft()) current.asksToDiscard = true;
  else closeDialog();
}

export function closeDialog() {
  // Closing the element, unlike removing it, gives the focus back to the button that opened it.
  current?.element?.close();
  current = undefined;
}

export function dialog() {
  const open = current;
  if (!open) return undefined;
  const { title, body, shows, action, hasDraft } = open.draw();
  if (shows && failedAs(follow(`permission ${JSON.stringify(shows)}`, permissionSource(shows)).error, "denied")) {
    closeDialog();
    announce("The dialog was closed, because this user may no longer read its keys.");
    return undefined;
  }
  const { round } = open;
  const isDisabled = action?.isDisabled || !changesAllowed();
  const run = () => {
    // The document may still show the question of an earlier round.
    if (action && !isDisabled && !open.isBusy && round === open.round) void submit(open, action);
  };
  const mounted = (/** @type {HTMLElement} */ element) => {
    open.element = /** @type {HTMLDialogElement} */ (element);
    open.element.showModal();
  };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (!action?.needsButton) run();
  };
  const onclose = () => {
    if (current === open) current = undefined;
  };
  const oncancel = (/** @type {Event} */ event) => {
    event.preventDefault();
    dismissDialog();
  };
  // Browsers let a page refuse only the first of several cancellations in a row, so the key is handled as well.
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key === "Escape" && !event.isComposing) oncancel(event);
  };
  const asks = open.asksToDiscard && hasDraft;
  const close = h(
    "button",
    { type: "button", onclick: once(asks ? closeDialog : dismissDialog) },
    asks ? "Discard" : action ? "Cancel" : "Close",
  );
  const confirm =
    action &&
    h(
      `button.${action.isDangerous ? "danger" : "primary"}`,
      {
        type: action.needsButton && "button",
        disabled: isDisabled,
        "aria-busy": String(open.isBusy),
        onclick: once(run),
      },
      action.label,
    );
  // Each round has new buttons. The focus leaves them, so a second key press does not answer the new question.
  const keepFocus = () => open.element?.contains(document.activeElement) || open.element?.focus();
  return h(
    "dialog",
    { mounted, onclose, oncancel, onkeydown, "aria-labelledby": "dialog-title" },
    h(
      "form",
      { onsubmit, onkeydown: ignoreHeldEnter },
      h("h2", { id: "dialog-title" }, title),
      body,
      open.error && notice("bad", open.error),
      asks && notice("bad", "Your changes are not saved. Discard them?"),
      h("div.actions", { key: `${round}`, mounted: keepFocus }, close, confirm),
    ),
  );
}

/**
 * A button may have another meaning after its first click, so a double click counts once.
 * @param {() => void} act
 */
function once(act) {
  return (/** @type {MouseEvent & { currentTarget: HTMLButtonElement }} */ event) => {
    if (event.detail > 1) event.preventDefault();
    else if (event.currentTarget.type === "button") act();
  };
}

/** @param {KeyboardEvent} event */
function ignoreHeldEnter(event) {
  if (event.repeat && event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
}

/**
 * @param {Dialog} open
 * @param {Action} action
 */
async function submit(open, action) {
  [open.isBusy, open.error] = [true, undefined];
  try {
    const confirmation = await action.run();
    if (confirmation === undefined) open.round++;
    else {
      if (current === open) closeDialog();
      if (typeof confirmation === "string") announce(confirmation);
      else announce(confirmation.text, confirmation.undo);
    }
    refresh();
  } catch (error) {
    open.error = explain(/** @type {Error} */ (error));
    if (current !== open) announce(open.error);
  }
  open.isBusy = false;
  redraw();
}

/** @param {Error} error */
function explain(error) {
  if (failedAs(error, "login")) return "Nothing was changed, because the login had expired. Try again.";
  if (!failedAs(error, "unavailable")) return `The server refused the change: ${error.message}.`;
  return `The change may or may not have been made: ${error.message}. Trying again is safe, because it compares the revision.`;
}
