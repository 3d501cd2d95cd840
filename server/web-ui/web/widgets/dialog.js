// The one modal dialog. Its state lives outside the document, so a draft survives a login in between.

import { failedAs } from "../api/gateway.js";
import { h } from "../dom/element.js";
import { refresh } from "../dom/live.js";
import { redraw } from "../dom/redraw.js";
import { announce, notice } from "./notice.js";

/** @import { Content } from "../dom/element.js" */
/**
 * @typedef {object} Form
 * @property {string} title
 * @property {Content} body
 * @property {boolean} [hasDraft] Whether closing the dialog would lose what the user has typed.
 * @property {Action} [action] Without one, the dialog can only be closed.
 */
/**
 * @typedef {object} Action
 * @property {string} label
 * @property {boolean} [isDangerous]
 * @property {boolean} [isDisabled]
 * @property {() => Promise<string | Undoable | undefined>} run Returns a confirmation, or undefined to keep the dialog open.
 */
/** @typedef {{ text: string, undo: (() => void) | undefined }} Undoable */
/**
 * @typedef {object} Dialog
 * @property {() => Form} draw
 * @property {boolean} isBusy
 * @property {boolean} [asksToDiscard]
 * @property {string | undefined} [error]
 * @property {HTMLDialogElement} [element]
 */

/** @type {Dialog | undefined} */
let current;

/** @param {() => Form} draw */
export function openDialog(draw) {
  current = { draw, isBusy: false };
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

function closeDialog() {
  // Closing the element, unlike removing it, gives the focus back to the button that opened it.
  current?.element?.close();
  current = undefined;
}

export function dialog() {
  const open = current;
  if (!open) return undefined;
  const { title, body, action, hasDraft } = open.draw();
  const mounted = (/** @type {HTMLElement} */ element) => {
    open.element = /** @type {HTMLDialogElement} */ (element);
    open.element.showModal();
  };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (action && !action.isDisabled && !open.isBusy) void submit(open, action);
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
  const close = asks ? "Discard" : action ? "Cancel" : "Close";
  const confirm =
    action &&
    h(
      `button.${action.isDangerous ? "danger" : "primary"}`,
      { disabled: action.isDisabled, "aria-busy": String(open.isBusy), onclick: ignoreRepeat },
      action.label,
    );
  return h(
    "dialog",
    { mounted, onclose, oncancel, onkeydown, "aria-labelledby": "dialog-title" },
    h(
      "form",
      { onsubmit, onkeydown: ignoreRepeat },
      h("h2", { id: "dialog-title" }, title),
      body,
      open.error && notice("bad", open.error),
      asks && notice("bad", "Your changes are not saved. Discard them?"),
      h("div.actions", h("button", { type: "button", onclick: closeDialog }, close), confirm),
    ),
  );
}

/**
 * After a conflict, the button overwrites what the user has not seen yet. So a double click or a held key counts once.
 * @param {MouseEvent | KeyboardEvent} event
 */
function ignoreRepeat(event) {
  const isHeld = event instanceof KeyboardEvent && event.repeat && event.key === "Enter";
  if (event.detail > 1 || (isHeld && !(event.target instanceof HTMLTextAreaElement))) event.preventDefault();
}

/**
 * @param {Dialog} open
 * @param {Action} action
 */
async function submit(open, action) {
  [open.isBusy, open.error] = [true, undefined];
  try {
    const confirmation = await action.run();
    if (confirmation !== undefined) {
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
