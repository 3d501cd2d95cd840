// Compares two texts line by line, and long lines character by character. The comparison is that of jsdiff, by Kevin
// Decker and others, whose files and licence are in `vendor/jsdiff`.

import { diffArrays } from "../vendor/jsdiff/diff/array.js";
import { escaped, fromText, UNSEEN } from "./bytes.js";

/** @typedef {{ change: "same" | "added" | "removed" | "skipped", text: string }} DiffLine */

/** The unchanged lines that are kept before and after a change. */
const CONTEXT_LINES = 3;

/** In a line that is longer than this, the unchanged parts are left out. */
const LONG_LINE_CHARACTERS = 200;

/** The characters that are kept before and after each change in such a line. */
const CONTEXT_CHARACTERS = 40;

/** The time grows with the square of the differences. What is not compared by then is shown as replaced. */
const TIME_LIMIT_MS = 2000;

/** Unseen characters other than the tab, and blanks at the end of a line. */
const UNSEEN_IN_LINE = new RegExp(`(?!\\t)(?:${UNSEEN.source})|[ \\t]$`, "gu");

/**
 * All changed lines with their context. One line that is `skipped` stands for each run of other lines, and `…` for a
 * part of a long line. Unless the result `isMinimal`, some of what it shows as changed may be equal.
 * @param {string} before
 * @param {string} after
 */
export function diff(before, after, timeLimitMs = TIME_LIMIT_MS) {
  const deadline = Date.now() + timeLimitMs;
  let isMinimal = true;
  /** @type {Compare} */
  const compare = (old, fresh) => {
    const runs = diffArrays(old, fresh, { timeout: deadline - Date.now() });
    isMinimal &&= runs !== undefined;
    return (
      runs ?? [
        { removed: true, added: false, value: old },
        { removed: false, added: true, value: fresh },
      ]
    );
  };

  /** @type {DiffLine[][]} */
  const groups = [];
  const runs = compare(split(before), split(after));
  for (const [index, { added, removed, value }] of runs.entries()) {
    const [previous, next] = [runs[index - 1], runs[index + 1]];
    if (removed) groups.push(replacement(value, next?.added ? next.value : [], compare));
    else if (!added) groups.push(context(value, previous !== undefined, next !== undefined));
    else if (!previous?.removed) groups.push(replacement([], value, compare));
  }
  return { lines: groups.flat(), isMinimal };
}

/** @typedef {(old: string[], fresh: string[]) => { added: boolean, removed: boolean, value: string[] }[]} Compare */

/** @param {string} text */
function split(text) {
  return text === "" ? [] : text.split("\n");
}

/**
 * @param {string[]} lines Unchanged.
 * @param {boolean} followsChange
 * @param {boolean} precedesChange
 * @returns {DiffLine[]}
 */
function context(lines, followsChange, precedesChange) {
  /** @type {(text: string) => DiffLine} */
  const same = (text) => ({
    change: "same",
    text: text.length > LONG_LINE_CHARACTERS ? `${text.slice(0, LONG_LINE_CHARACTERS)}…` : text,
  });
  const ends = endsOf(lines, followsChange, precedesChange, CONTEXT_LINES);
  return ends ? [...ends.head.map(same), { change: "skipped", text: "" }, ...ends.tail.map(same)] : lines.map(same);
}

/**
 * The first added line replaces the first removed one, and so on.
 * @param {string[]} removed
 * @param {string[]} added
 * @param {Compare} compare
 * @returns {DiffLine[]}
 */
function replacement(removed, added, compare) {
  const folded = removed.slice(0, added.length).map((old, index) => fold(old, added[index] ?? "", compare));
  /** @type {(change: "added" | "removed") => (text: string, index: number) => DiffLine} */
  const line = (change) => (text, index) => ({
    change,
    text: (folded[index]?.[change] ?? text).replace(UNSEEN_IN_LINE, (unseen) => escaped(fromText(unseen))),
  });
  return [...removed.map(line("removed")), ...added.map(line("added"))];
}

/**
 * Leaves out what two long lines have in common.
 * @param {string} old
 * @param {string} fresh
 * @param {Compare} compare
 */
function fold(old, fresh, compare) {
  if (Math.min(old.length, fresh.length) <= LONG_LINE_CHARACTERS) return undefined;
  const folded = { removed: "", added: "" };
  const runs = compare([...old], [...fresh]);
  for (const [index, { added, removed, value }] of runs.entries()) {
    const ends = !added && !removed && endsOf(value, index > 0, index < runs.length - 1, CONTEXT_CHARACTERS);
    const text = (ends ? [...ends.head, "…", ...ends.tail] : value).join("");
    if (!added) folded.removed += text;
    if (!removed) folded.added += text;
  }
  return folded;
}

/**
 * The parts of an unchanged run that are next to a change. Undefined if that is all of it.
 * @param {string[]} run
 * @param {boolean} followsChange
 * @param {boolean} precedesChange
 * @param {number} kept
 */
function endsOf(run, followsChange, precedesChange, kept) {
  const [head, tail] = [followsChange ? run.slice(0, kept) : [], precedesChange ? run.slice(-kept) : []];
  return head.length + tail.length < run.length ? { head, tail } : undefined;
}
