// Writes a JSON document as YAML, in the layout of kubectl.

import { formatJson, JsonObject } from "./json.js";

/** @import { Json } from "./json.js" */

/** Strings that need no quotes, unless they are keywords. */
const PLAIN = /^[A-Za-z_/](?:[\w./@=-]|[ :](?=[\w/]))*$/;
const KEYWORD = /^(?:true|false|null|yes|no|on|off|y|n)$/i;

/** @param {Json} json */
export function formatYaml(json) {
  return (block(json) ?? [scalar(json)]).join("\n");
}

/**
 * The lines of a list or a mapping. Undefined for what fits on the line of its name.
 * @param {Json} json
 * @returns {string[] | undefined}
 */
function block(json) {
  if (Array.isArray(json) && json.length > 0) {
    return json.flatMap((item) => (block(item) ?? [scalar(item)]).map((line, index) => (index ? "  " : "- ") + line));
  }
  if (json instanceof JsonObject && json.size > 0) return [...json].flatMap(([name, value]) => field(name, value));
  return undefined;
}

/**
 * @param {string} name
 * @param {Json} value
 */
function field(name, value) {
  const indented = (/** @type {string[]} */ lines) => lines.map((line) => `  ${line}`);
  if (typeof value === "string" && isLiteral(value)) {
    return [`${scalar(name)}: ${value.endsWith("\n") ? "|" : "|-"}`, ...indented(value.replace(/\n$/, "").split("\n"))];
  }
  const lines = block(value);
  if (!lines) return [`${scalar(name)}: ${scalar(value)}`];
  return [`${scalar(name)}:`, ...(Array.isArray(value) ? lines : indented(lines))];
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
