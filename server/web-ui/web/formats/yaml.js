// Writes a JSON document as YAML, in the layout of kubectl.

import { formatJson, JsonObject } from "./json.js";

/** @import { Json } from "./json.js" */

/** Strings that need no quotes, unless they are keywords. */
const PLAIN = /^[A-Za-z_/](?:[\w./@=-]|[ :](?=[\w/]))*$/;
const KEYWORD = /^(?:true|false|null|yes|no|on|off|y|n)$/i;

/** @param {Json} json */
export function formatYaml(json) {
  return lines(json, "", "").join("\n");
}

/**
 * @param {Json} json
 * @param {string} start Begins the first line.
 * @param {string} indent Begins the others.
 * @returns {string[]}
 */
function lines(json, start, indent) {
  const before = (/** @type {number} */ index) => (index ? indent : start);
  if (Array.isArray(json) && json.length > 0) {
    return json.flatMap((item, index) => lines(item, `${before(index)}- `, `${indent}  `));
  }
  if (json instanceof JsonObject && json.size > 0) {
    return [...json].flatMap(([name, value], index) => field(`${before(index)}${scalar(name)}:`, value, indent));
  }
  return [start + scalar(json)];
}

/**
 * @param {string} head The field's line up to its colon.
 * @param {Json} value
 * @param {string} indent
 */
function field(head, value, indent) {
  const inner = `${indent}  `;
  if (typeof value === "string" && isLiteral(value)) {
    const text = value.replace(/\n$/, "").split("\n");
    return [`${head} ${value.endsWith("\n") ? "|" : "|-"}`, ...text.map((line) => inner + line)];
  }
  if (Array.isArray(value) && value.length > 0) return [head, ...lines(value, indent, indent)];
  if (value instanceof JsonObject && value.size > 0) return [head, ...lines(value, inner, inner)];
  return [`${head} ${scalar(value)}`];
}

/**
 * Whether a text has several lines, and a literal block keeps all its characters.
 * @param {string} text
 */
function isLiteral(text) {
  return text.includes("\n") && !/^\s|\n\n$|[^\P{Cc}\n]/u.test(text);
}

/** @param {Json} json */
function scalar(json) {
  return typeof json === "string" && PLAIN.test(json) && !KEYWORD.test(json) ? json : formatJson(json);
}
