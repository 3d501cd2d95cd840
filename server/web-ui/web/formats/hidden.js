// Finds what a text holds that the eye misses, and what makes two values differ that look alike.

import { UNSEEN } from "./bytes.js";

/** Unseen characters other than a tab, and the blanks at the end of a line. */
const HIDDEN = new RegExp(`((?<![ \\t])[ \\t]+(?=\\r?$)|(?!\\t)(?:${UNSEEN.source}))`, "u");

/** @type {Record<string, string>} */
const NAMES = { "\r": "CR", "\ufeff": "BOM", "\u00a0": "NBSP" };

/** More characters in one line are not marked, because each takes an element. */
const MAX_MARKS = 200;

/**
 * Splits a line into its plain parts and its hidden ones, which have a label.
 * @param {string} line
 * @returns {{ text: string, label?: string }[]}
 */
export function revealed(line) {
  const parts = line.split(HIDDEN, 2 * MAX_MARKS);
  parts.push(...(parts.length % 2 === 0 ? [line.slice(parts.join("").length)] : []));
  return parts.map((text, index) => (index % 2 === 0 ? { text } : { text, label: labelOf(text) }));
}

/** @param {string} hidden */
function labelOf(hidden) {
  if (/^[ \t]/.test(hidden)) return hidden.replace(/ /g, "·").replace(/\t/g, "→");
  return NAMES[hidden] ?? `U+${hidden.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}`;
}

/**
 * Whether all line ends of a text are those of Windows.
 * @param {string} text
 */
export function hasOnlyCrlf(text) {
  return text.includes("\r\n") && !/\r(?!\n)|(?<!\r)\n/.test(text);
}
