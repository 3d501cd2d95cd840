// Tables and lists of facts. On a narrow screen each row of a table becomes a block with labels.

import { h } from "../dom/element.js";

/** @import { Content } from "../dom/element.js" */
/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Content} cell
 * @property {"number" | "action"} [type] Both are aligned to the right, and an action's title is not shown.
 */

/**
 * @template Row
 * @param {string} label
 * @param {Row[]} rows
 * @param {(row: Row) => string} keyOf
 * @param {(Column<Row> | false)[]} columns
 */
export function table(label, rows, keyOf, columns) {
  const shown = columns.filter((column) => column !== false);
  const heads = shown.map(({ title, type }) =>
    h("th", { scope: "col", class: type }, type === "action" ? h("span.unseen", title) : title),
  );
  const cells = (/** @type {Row} */ row) =>
    shown.map(({ title, cell, type }) => h("td", { class: type, "data-title": title }, h("div", cell(row))));
  const body = rows.map((row) => h("tr", { key: keyOf(row) }, cells(row)));
  return h("div.table", h("table", { "aria-label": label }, h("thead", h("tr", heads)), h("tbody", body)));
}

/** @param {([name: string, value: Content] | false)[]} pairs */
export function facts(pairs) {
  return h(
    "dl.facts",
    pairs.map((pair) => pair && h("div", h("dt", pair[0]), h("dd", pair[1]))),
  );
}

/** Stands for a value that is not known or does not apply. */
export function blank() {
  return h("span.muted", "–");
}

/**
 * A bar that is filled by a share from 0 to 1. The text beside it must say the same.
 * @param {number} share
 */
export function bar(share, tone = "accent") {
  return h(`span.bar.${tone}`, { "aria-hidden": "true", "--share": Math.max(0, Math.min(1, share)) });
}
