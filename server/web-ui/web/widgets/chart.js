// A small chart of the last minutes, with its newest value as a number.

import { h } from "../dom/element.js";
import { duration } from "../formats/units.js";

/** @typedef {{ timeMs: number, value: number }} Point */

const [WIDTH, HEIGHT] = [200, 50];

/** A new chart does not stretch its first points over the whole width. */
const MIN_SPAN_MS = 30_000;

/** The line is broken where samples are further apart, as after the tab was hidden. */
const MAX_GAP_MS = 15_000;

/**
 * @param {string} title
 * @param {{ timeMs: number, value: number | undefined }[]} samples
 * @param {(value: number) => string} format
 */
export function chart(title, samples, format) {
  const points = samples.flatMap(({ timeMs, value }) => (value === undefined ? [] : [{ timeMs, value }]));
  const end = samples.at(-1)?.timeMs ?? 0;
  const spanMs = Math.max(MIN_SPAN_MS, end - (samples[0]?.timeMs ?? 0));
  const peak = Math.max(0, ...points.map(({ value }) => value));
  const x = (/** @type {Point} */ { timeMs }) => (WIDTH * (1 - (end - timeMs) / spanMs)).toFixed(1);
  const y = (/** @type {Point} */ { value }) => (HEIGHT - 1 - (HEIGHT - 6) * (peak ? value / peak : 0)).toFixed(1);
  const paths = runs(points).map((run) => {
    const line = run.map((point) => `${x(point)} ${y(point)}`).join("L");
    const [left, right] = [run[0], run.at(-1)].map((point) => point && x(point));
    return [
      h("path.area", { d: `M${left} ${HEIGHT}L${line}L${right} ${HEIGHT}z` }),
      h("path.stroke", { d: `M${line}h0` }),
    ];
  });
  const newest = samples.at(-1)?.value;
  const note = points.length > 0 ? `Peak ${format(peak)} in ${duration(spanMs / 1000)}` : "No samples yet";
  return h(
    "figure.card.tile.chart",
    h("figcaption", title),
    h("p.figure", newest !== undefined ? format(newest) : h("span.muted", samples.length > 0 ? "idle" : "–")),
    h("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, paths),
    h("p.muted", note),
  );
}

/** @param {Point[]} points */
function runs(points) {
  /** @type {Point[][]} */
  const result = [];
  for (const point of points) {
    const run = result.at(-1);
    if (run && point.timeMs - (run.at(-1)?.timeMs ?? 0) <= MAX_GAP_MS) run.push(point);
    else result.push([point]);
  }
  return result;
}
