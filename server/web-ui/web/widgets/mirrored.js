// Draws what a search for locks or services has found, and says so if that may not be all.

import { h } from "../dom/element.js";
import { count, number, percent } from "../formats/units.js";
import { MAX_MIRRORED_KEYS } from "../model/mirror.js";
import { loaded, notice } from "./notice.js";
import { bar } from "./table.js";

/** @import { Content } from "../dom/element.js" */
/** @import { Live } from "../dom/live.js" */
/** @import { Mirror } from "../model/mirror.js" */

/** The most cards of a view, and the most rows of a card. */
export const SHOWN = 100;

/**
 * @template T
 * @param {Live<Mirror<T>>} live
 * @param {(mirror: Mirror<T>) => Content} draw
 */
export function mirrored(live, draw) {
  return loaded(live, (mirror) => {
    if (mirror.progress !== undefined) {
      const text = `Searching a large store: ${percent(mirror.progress)}. With a prefix it is quicker.`;
      return h("div.card.padded.stack", h("p", text), bar(mirror.progress));
    }
    const warning = `Only ${number(MAX_MIRRORED_KEYS)} keys were examined, so this is incomplete. Enter a prefix.`;
    return [mirror.covers === "first" && notice("warning", warning), draw(mirror)];
  });
}

/**
 * Draws the first items, and counts the others.
 * @template T
 * @param {T[]} items
 * @param {string} noun
 * @param {(shown: T[]) => Content} draw
 * @returns {Content}
 */
export function firstOf(items, noun, draw) {
  const hidden = items.length - SHOWN;
  return [draw(items.slice(0, SHOWN)), hidden > 0 && h("p.footnote", `And ${count(hidden, `more ${noun}`)}.`)];
}
