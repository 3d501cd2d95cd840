// Compares two texts line by line.

import { escaped, fromText, sharedLength, UNSEEN } from "./bytes.js";

/** @typedef {{ change: "same" | "added" | "removed" | "skipped", text: string }} DiffLine */

/** The unchanged lines that are kept before and after a change. */
const CONTEXT_LINES = 3;

/** The largest table of the comparison: 8 MB. Beyond it, all lines between the first and the last change differ. */
const MAX_CELLS = 4_000_000;

/** The characters that are kept before the first difference in a line that is cut. */
const CONTEXT_CHARACTERS = 40;

/** Unseen characters other than the tab, and blanks at the end of a line. */
const UNSEEN_IN_LINE = new RegExp(`(?!\\t)(?:${UNSEEN.source})|[ \\t]$`, "gu");

/**
 * The changed lines with their context. One line that is `skipped` stands for each run of other lines.
 * @param {string} before
 * @param {string} after
 * @returns {DiffLine[]}
 */
export function diff(before, after) {
  const [old, fresh] = [split(before), split(after)];
  const shorter = Math.min(old.length, fresh.length);
  let head = 0;
  while (head < shorter && old[head] === fresh[head]) head++;
  let tail = 0;
  while (head + tail < shorter && old.at(-1 - tail) === fresh.at(-1 - tail)) tail++;
  return withContext([
    ...marked("same", old.slice(0, head)),
    ...align(old.slice(head, old.length - tail), fresh.slice(head, fresh.length - tail)),
    ...marked("same", old.slice(old.length - tail)),
  ]);
}

/**
 * Makes each change visible: a line is cut to `width` around its first difference, and unseen characters are escaped.
 * @param {DiffLine[]} lines
 * @param {number} count How many lines are wanted.
 * @param {number} width
 * @returns {DiffLine[]}
 */
export function legible(lines, count, width) {
  return lines.slice(0, count).map(({ change, text }, index) => {
    const isChanged = change === "added" || change === "removed";
    const first = isChanged && text.length > width ? sharedLength(text, counterpart(lines, index)) : 0;
    const start = Math.max(0, first - CONTEXT_CHARACTERS);
    const cut = `${start > 0 ? "…" : ""}${text.slice(start, start + width)}${start + width < text.length ? "…" : ""}`;
    return { change, text: isChanged ? cut.replace(UNSEEN_IN_LINE, (unseen) => escaped(fromText(unseen))) : cut };
  });
}

/**
 * In a run of changes, the first added line replaces the first removed one, and so on.
 * @param {DiffLine[]} lines
 * @param {number} index
 */
function counterpart(lines, index) {
  const start = lines.findLastIndex(({ change }, at) => at < index && change === "same") + 1;
  const end = lines.findIndex(({ change }, at) => at > index && change === "same");
  const own = lines[index]?.change;
  const place = lines.slice(start, index).filter(({ change }) => change === own).length;
  return lines.slice(start, end < 0 ? undefined : end).filter(({ change }) => change !== own)[place]?.text ?? "";
}

/** @param {string} text */
function split(text) {
  return text === "" ? [] : text.split("\n");
}

/**
 * @param {DiffLine["change"]} change
 * @param {string[]} lines
 * @returns {DiffLine[]}
 */
function marked(change, lines) {
  return lines.map((text) => ({ change, text }));
}

/**
 * Keeps the longest common subsequence.
 * @param {string[]} old
 * @param {string[]} fresh
 */
function align(old, fresh) {
  const width = fresh.length + 1;
  if (old.length * width > MAX_CELLS) return [...marked("removed", old), ...marked("added", fresh)];
  const table = new Uint16Array((old.length + 1) * width);
  const common = (/** @type {number} */ i, /** @type {number} */ j) => table[i * width + j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = fresh.length - 1; j >= 0; j--) {
      table[i * width + j] =
        old[i] === fresh[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  /** @type {DiffLine[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < old.length && j < fresh.length) {
    const [removed = "", added = ""] = [old[i], fresh[j]];
    const change = removed === added ? "same" : common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    lines.push({ change, text: change === "added" ? added : removed });
    if (change !== "added") i++;
    if (change !== "removed") j++;
  }
  return [...lines, ...marked("removed", old.slice(i)), ...marked("added", fresh.slice(j))];
}

/** @param {DiffLine[]} lines */
function withContext(lines) {
  /** @type {DiffLine[]} */
  const kept = [];
  for (const [index, line] of lines.entries()) {
    const around = lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
    if (around.some(({ change }) => change !== "same")) kept.push(line);
    else if (kept.at(-1)?.change !== "skipped") kept.push({ change: "skipped", text: "" });
  }
  return kept;
}
