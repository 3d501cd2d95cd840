// The switch that allows changes. It is off after each load of the page.

import { h } from "../dom/element.js";

/** @import { Content } from "../dom/element.js" */
/** @import { Context } from "../api/wire.d.ts" */
/** @import { Status } from "../model/status.js" */

let isOn = false;

export function changesAllowed() {
  return isOn;
}

/**
 * @param {Context} context
 * @param {Status | undefined} status
 */
export function changesSwitch(context, status) {
  const isRefused = status !== undefined && (status.role !== "primary" || status.isLearner);
  isOn &&= !isRefused;
  const onchange = (/** @type {{ target: HTMLInputElement }} */ { target }) => (isOn = target.checked);
  const hint = !context.changes && "changes-hint";
  const input = h("input", {
    type: "checkbox",
    role: "switch",
    checked: isOn,
    disabled: !context.changes || isRefused,
    onchange,
    "aria-describedby": hint,
  });
  return h(
    "div.changes",
    h("label", input, "Allow changes"),
    hint && h("p.footnote", { id: hint }, "Start with ", h("code", "keystead ui --allow-changes")),
  );
}

/**
 * A button that begins a change. It exists only while the switch is on.
 * @param {Content} content
 * @param {() => void} onclick
 * @param {{ label?: string, isDangerous?: boolean }} options
 */
export function changeButton(content, onclick, { label, isDangerous } = {}) {
  return isOn && h(isDangerous ? "button.risky" : "button", { onclick, "aria-label": label }, content);
}
