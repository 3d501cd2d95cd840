// Shows a value with colours and line numbers, or the difference between two values.

import { h } from "../dom/element.js";
import { diff } from "../formats/diff.js";
import { revealed } from "../formats/hidden.js";
import { count } from "../formats/units.js";
import { Value } from "../formats/value.js";
import { masked } from "./secret.js";

/** @import { Content, Markup } from "../dom/element.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { DiffLine } from "../formats/diff.js" */
/** @import { Format } from "../formats/value.js" */
/** @typedef {{ key: Bytes, value: Bytes }} Entry */

/** More would make the web UI slow. */
const SHOWN = { valueLines: 3000, characters: 200_000 };

/** A history has many differences, so each begins with little. Each click shows this many times as much. */
const DIFFERENCE = { lines: 200, characters: 20_000, growth: 10 };

const QUOTED = /"[^"\\]*(?:\\.[^"\\]*)*"/.source;
const TOKEN = new RegExp(
  [
    `(?<field>${QUOTED}(?=:)|^[ -]*[\\w./][\\w./ -]{0,200}(?=:(?: |$)))`,
    `(?<string>${QUOTED})`,
    "(?<literal>(?<= )(?:-?\\d[\\d.eE+-]*|true|false|null)(?=,?$))",
    "(?<comment>(?<=^| )#.*)",
  ].join("|"),
  "g",
);

/** Longer lines get no colours. */
const MAX_COLOURED_CHARACTERS = 2000;

/**
 * The last drawing of each entry. Drawing the same description again costs nothing.
 * @type {WeakMap<Entry, { inputs: unknown, markup: Markup }>}
 */
const drawnValues = new WeakMap();
/** @type {typeof drawnValues} */
const drawnDifferences = new WeakMap();

/**
 * @param {Entry} entry
 * @param {Format} format
 */
export function valueBlock(entry, format) {
  return (
    masked([entry]) ??
    cached(drawnValues, entry, format, () => {
      const text = Value.of(entry).as(format);
      const lines = text.slice(0, SHOWN.characters).replace(/\n$/, "").split("\n");
      const isTruncated = text.length > SHOWN.characters || lines.length > SHOWN.valueLines;
      const shown = lines.slice(0, SHOWN.valueLines).map((line) => h("span.line", coloured(line, format), "\n"));
      return h(
        "div",
        h(
          `pre.code.${format === "hex" ? "hex" : "numbered"}`,
          { role: "region", "aria-label": "Value", tabindex: 0 },
          shown,
        ),
        !isTruncated &&
          format === "text" &&
          lines.length === 1 &&
          text.endsWith("\n") &&
          h("p.footnote", "The value ends with a line break."),
        isTruncated && h("p.footnote", "This is the beginning of the value. Download it to see the rest."),
      );
    })
  );
}

/**
 * @param {Entry | undefined} before
 * @param {Entry} after
 */
export function differenceBlock(before, after) {
  return (
    masked([after, before]) ??
    cached(drawnDifferences, after, before, () => {
      if (before?.value === after.value) return h("p.footnote", "The value is the same.");
      const [old, fresh] = [before && Value.of(before), Value.of(after)];
      // If only the layout of a document has changed, its formatted texts are equal.
      const format = old?.as(fresh.bestFormat) === fresh.as(fresh.bestFormat) ? "text" : fresh.bestFormat;
      const { lines, isMinimal } = diff(old?.as(format) ?? "", fresh.as(format));
      if (lines.length === 0) return h("p.footnote", "The value is empty.");
      /** @type {(scale: number) => Markup} */
      const draw = (scale) => {
        const { shown, hidden } = beginning(lines, scale);
        const onclick = () => drawnDifferences.set(after, { inputs: before, markup: draw(scale * DIFFERENCE.growth) });
        const rows = shown.map(({ change, text }) => {
          const tag = { same: "span", skipped: "span", added: "ins", removed: "del" }[change];
          return h(`${tag}.line.${change}`, coloured(text, format), "\n");
        });
        return h(
          "div",
          h("pre.code.difference", { role: "group", "aria-label": "Difference" }, rows),
          hidden > 0 &&
            h(
              "div.progress",
              h("p.muted", `The difference continues for ${count(hidden, "line")}.`),
              h("button", { type: "button", onclick }, "Show more"),
            ),
          !isMinimal && h("p.footnote", "The values differ too much to compare in time, so equal parts are shown too."),
        );
      };
      return draw(1);
    })
  );
}

/**
 * The first lines of a difference, and the number of the others. A line that is cut counts among both.
 * @param {DiffLine[]} lines
 * @param {number} scale
 */
function beginning(lines, scale) {
  /** @type {DiffLine[]} */
  const shown = [];
  let room = scale * DIFFERENCE.characters;
  for (const { change, text } of lines.slice(0, scale * DIFFERENCE.lines)) {
    if (text.length > room) {
      return { shown: [...shown, { change, text: `${text.slice(0, room)}…` }], hidden: lines.length - shown.length };
    }
    shown.push({ change, text });
    room -= text.length;
  }
  return { shown, hidden: lines.length - shown.length };
}

/**
 * @param {typeof drawnValues} cache
 * @param {Entry} entry
 * @param {unknown} inputs
 * @param {() => Markup} draw
 */
function cached(cache, entry, inputs, draw) {
  const known = cache.get(entry);
  const markup = known && known.inputs === inputs ? known.markup : draw();
  cache.set(entry, { inputs, markup });
  return markup;
}

/**
 * @param {string} line
 * @param {Format} format
 * @returns {Content}
 */
function coloured(line, format) {
  if (format === "hex") return line;
  if (format === "text" || line.length > MAX_COLOURED_CHARACTERS) return marked(line);
  /** @type {Content[]} */
  const parts = [];
  let position = 0;
  for (const { 0: token, index, groups = {} } of line.matchAll(TOKEN)) {
    const type = Object.keys(groups).find((name) => groups[name] !== undefined);
    parts.push(marked(line.slice(position, index), false), h(`span.${type}`, marked(token, false)));
    position = index + token.length;
  }
  return [parts, marked(line.slice(position))];
}

/**
 * Draws a label for each hidden character. The character itself is not drawn, so it cannot reorder the line.
 * @param {string} text
 * @returns {Content}
 */
function marked(text, endsLine = true) {
  return revealed(text).map(({ text, label }) =>
    label && (endsLine || !/^[ \t]/.test(text)) ? h("span.hidden", { "data-label": label }, h("span", text)) : text,
  );
}
