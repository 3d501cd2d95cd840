// Ranges of keys, and their form in requests.

/** @import { Bytes } from "../formats/bytes.js" */
/** @typedef {{ start: Bytes, end: Bytes }} Range The keys from `start` to before `end`. */

/** Sorts after every key, because it is no byte. */
export const END = "\u0100";

/** @type {Range} */
export const ALL_KEYS = { start: "", end: END };

/**
 * @param {Bytes} prefix
 * @returns {Range}
 */
export function prefixRange(prefix) {
  let length = prefix.length;
  while (prefix[length - 1] === "\xff") length--;
  if (length === 0) return { start: prefix, end: END };
  return { start: prefix, end: prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1) };
}

/**
 * @param {Bytes} key
 * @returns {Range}
 */
export function keyRange(key) {
  return { start: key, end: `${key}\0` };
}

/**
 * The parts of `ranges` that lie inside `bounds`.
 * @param {Range[]} ranges
 * @param {Range} bounds
 */
export function within(ranges, bounds) {
  const clipped = ranges.map(({ start, end }) => ({
    start: start > bounds.start ? start : bounds.start,
    end: end < bounds.end ? end : bounds.end,
  }));
  return clipped.filter(({ start, end }) => start < end);
}

/**
 * The same keys, as sorted ranges that do not touch.
 * @param {Range[]} ranges
 */
export function merged(ranges) {
  /** @type {Range[]} */
  const result = [];
  for (const range of ranges.toSorted((a, b) => ascending(a.start, b.start))) {
    const last = result.at(-1);
    if (!last || last.end < range.start) result.push({ ...range });
    else if (last.end < range.end) last.end = range.end;
  }
  return result;
}

/**
 * Orders keys, revisions or ids for `sort`.
 * @template {Bytes | bigint} T
 * @param {T} a
 * @param {T} b
 */
export function ascending(a, b) {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** @param {Range} range */
export function encodeRange({ start, end }) {
  if (start !== "" && end === `${start}\0`) return { key: btoa(start) };
  return { key: btoa(start || "\0"), range_end: btoa(end === END ? "\0" : end) };
}

/**
 * @param {{ key?: string, range_end?: string }} wire
 * @returns {Range}
 */
export function decodeRange({ key = "", range_end = "" }) {
  const [start, end] = [atob(key), atob(range_end)];
  if (end === "") return keyRange(start);
  return { start: start === "\0" ? "" : start, end: end === "\0" ? END : end };
}
