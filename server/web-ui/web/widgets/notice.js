// Messages: about the state of something, about data that is missing or still loading, and about what was just done.

import { failedAs } from "../api/gateway.js";
import { h } from "../dom/element.js";
import { redraw } from "../dom/redraw.js";
import { changeButton } from "./changes.js";
import { icon } from "./icon.js";

/** @import { Content } from "../dom/element.js" */
/** @import { IconName } from "./icon.js" */
/** @typedef {"good" | "warning" | "bad" | "neutral"} Tone */

const TOAST_MS = 8000;
/** It takes longer to notice a mistake than to read a line. */
const UNDO_MS = 30_000;

/** @type {{ text: string, timer: number, undo: (() => void) | undefined } | undefined} */
let toast;

/**
 * @param {Tone} tone
 * @param {Content[]} content
 */
export function notice(tone, ...content) {
  return h(`div.notice.${tone}`, { role: tone === "bad" && "alert" }, icon(tone), h("div", content));
}

/**
 * @param {Tone | "accent"} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h(`span.badge.${tone}`, text);
}

/**
 * Says that there is nothing, and how something gets here.
 * @param {IconName} iconName
 * @param {string} title
 * @param {string} explanation
 * @param {string} [command]
 */
export function empty(iconName, title, explanation, command) {
  return h("div.empty", icon(iconName), h("h2", title), h("p", explanation), command && h("code", command));
}

/**
 * Says that a view lacks what the user may not read. Nothing for a user who may read all keys.
 * @param {{ isLimited: boolean }} access
 * @param {string} things As in "locks".
 */
export function limitedView({ isLimited }, things) {
  const text = `This user may read only some keys, so there may be ${things} that are not shown. Root can grant more permissions.`;
  return isLimited && notice("neutral", text);
}

/**
 * Draws data once it is there, below the error of its last load.
 * @template T
 * @param {{ value: T | undefined, error: Error | undefined }} live
 * @param {(value: T) => Content} draw
 * @returns {Content}
 */
export function loaded({ value, error }, draw) {
  if (value === undefined) return error ? failure(error) : h("p.loading", "Loading…");
  // The banner of the web UI reports a lost connection once for all data.
  return [error && !failedAs(error, "unavailable") && failure(error), draw(value)];
}

/** @param {Error} error */
export function failure(error) {
  if (failedAs(error, "denied")) return notice("warning", `This user may not see this: ${error.message}.`);
  if (failedAs(error, "compacted")) return notice("warning", "This revision has been compacted.");
  if (failedAs(error, "role")) return notice("neutral", "Only a voting member of the primary cluster shows this.");
  return notice("warning", `This could not be read: ${error.message}. The web UI keeps retrying.`);
}

/**
 * Confirms an action for a few seconds.
 * @param {string} text
 * @param {() => void} [undo] Is offered as a button while changes are allowed.
 */
export function announce(text, undo) {
  clearTimeout(toast?.timer);
  const timer = setTimeout(
    () => {
      toast = undefined;
      redraw();
    },
    undo ? UNDO_MS : TOAST_MS,
  );
  toast = { text, timer, undo };
  redraw();
}

export function announcements() {
  const undo = toast?.undo && changeButton("Undo", toast.undo);
  return h("div.toasts", { "aria-live": "polite" }, toast && h("p", toast.text, undo));
}
