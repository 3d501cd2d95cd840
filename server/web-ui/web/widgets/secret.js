// Hides the values of Kubernetes' Secrets until a click, so that browsing or a shared screen does not show them.

import { h } from "../dom/element.js";
import { Value } from "../formats/value.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @typedef {{ key: Bytes, value: Bytes }} Entry */

/**
 * The one key whose secret is shown, until the user goes elsewhere.
 * @type {Bytes | undefined}
 */
let shownKey;

/**
 * The placeholder for these versions of a key. Undefined if they may be shown.
 * @param {[Entry, ...(Entry | undefined)[]]} versions
 */
export function masked(versions) {
  const [{ key }] = versions;
  if (key === shownKey || !versions.some((entry) => entry && Value.of(entry).isSecret)) return undefined;
  const button = h("button", { type: "button", onclick: () => (shownKey = key) }, "Show the secret");
  return h("div.progress", h("p.muted", "The value of a Secret is hidden."), button);
}

export function hideSecret() {
  shownKey = undefined;
}
