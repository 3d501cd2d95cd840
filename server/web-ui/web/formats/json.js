// Reads and writes JSON without loss. `JSON.parse` rounds 64-bit integers, such as lease ids, and reorders fields.

import { toText } from "./bytes.js";

/** @import { Bytes } from "./bytes.js" */
/** @typedef {null | boolean | string | JsonNumber | Json[] | JsonObject} Json */

/** Deeper documents are shown as text, so that no recursion exhausts the stack. */
const MAX_DEPTH = 100;

/** The most levels of indentation in all lines together. Without it, formatting could make a value 100 times larger. */
const MAX_INDENTATION = 2_000_000;

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[^\s,:[\]{}"]+/g;

/** A number, with the digits that were written. */
export class JsonNumber {
  /** @param {string} digits */
  constructor(digits) {
    this.digits = digits;
  }
}

/** @extends {Map<string, Json>} */
export class JsonObject extends Map {
  /** @param {string} name */
  string(name) {
    const field = this.get(name);
    return typeof field === "string" ? field : undefined;
  }

  /** @param {string} name */
  number(name) {
    const field = this.get(name);
    const value = field instanceof JsonNumber ? Number(field.digits) : NaN;
    return Math.abs(value) <= Number.MAX_SAFE_INTEGER ? value : undefined;
  }

  /** @param {string} name */
  int64(name) {
    const field = this.get(name);
    if (!(field instanceof JsonNumber) || !/^-?\d{1,19}$/.test(field.digits)) return undefined;
    const value = BigInt(field.digits);
    return value === BigInt.asIntN(64, value) ? value : undefined;
  }

  /** @param {string} name */
  object(name) {
    const field = this.get(name);
    return field instanceof JsonObject ? field : undefined;
  }
}

/**
 * Returns undefined if the text is not JSON, is nested too deeply for its size, or names a field twice.
 * @param {string} text
 * @returns {Json | undefined}
 */
export function parseJson(text) {
  try {
    // The browser checks the grammar, so `read` can ignore commas and colons.
    JSON.parse(text);
    const tokens = text.matchAll(TOKEN);
    let indentation = 0;
    const next = (/** @type {number} */ depth) => {
      const token = tokens.next().value?.[0] ?? "";
      // YAML indents each line of a string.
      indentation += depth * (token.includes("\\n") ? token.split("\\n").length : 1);
      if (indentation > MAX_INDENTATION) throw new RangeError("the formatted document would be too large");
      return token;
    };
    return read(next(0), next, 0);
  } catch {
    return undefined;
  }
}

/**
 * Returns undefined unless a stored value is a JSON object.
 * @param {Bytes} value
 */
export function parseObject(value) {
  const json = parseJson(toText(value) ?? "");
  return json instanceof JsonObject ? json : undefined;
}

/**
 * @param {string} token
 * @param {(depth: number) => string} next
 * @param {number} depth
 * @returns {Json}
 */
function read(token, next, depth) {
  if (depth > MAX_DEPTH) throw new RangeError("the document is nested too deeply");
  if (token === "[") {
    const items = [];
    for (let item = next(depth); item !== "]"; item = next(depth)) items.push(read(item, next, depth + 1));
    return items;
  }
  if (token === "{") {
    const fields = new JsonObject();
    for (let quoted = next(depth); quoted !== "}"; quoted = next(depth)) {
      const name = String(JSON.parse(quoted));
      if (fields.has(name)) throw new SyntaxError("a field occurs twice");
      fields.set(name, read(next(depth), next, depth + 1));
    }
    return fields;
  }
  if (token.startsWith('"')) return String(JSON.parse(token));
  if (token === "null") return null;
  return token === "true" || token === "false" ? token === "true" : new JsonNumber(token);
}

/**
 * Writes JSON with one field or item on each line.
 * @param {Json} json
 * @returns {string}
 */
export function formatJson(json, indent = "") {
  const inner = `${indent}  `;
  const block = (/** @type {string[]} */ lines) =>
    lines.length === 0 ? "" : `\n${inner}${lines.join(`,\n${inner}`)}\n${indent}`;
  if (Array.isArray(json)) return `[${block(json.map((item) => formatJson(item, inner)))}]`;
  if (json instanceof JsonObject) {
    return `{${block([...json].map(([name, field]) => `${JSON.stringify(name)}: ${formatJson(field, inner)}`))}}`;
  }
  return json instanceof JsonNumber ? json.digits : JSON.stringify(json);
}
