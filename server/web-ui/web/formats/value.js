// Finds out what a stored value is, and writes it in each format that suits it.

import { printable, toText } from "./bytes.js";
import { hexDump } from "./hex.js";
import { formatJson, JsonObject, parseJson } from "./json.js";
import { decodeObject, kindOf } from "./kubernetes.js";
import { formatYaml } from "./yaml.js";

/** @import { Bytes } from "./bytes.js" */
/** @typedef {"text" | "json" | "yaml" | "hex"} Format */

/** @type {WeakMap<object, Value>} */
const known = new WeakMap();

export class Value {
  #bytes;
  #text;
  #document;
  /** @type {Map<Format, string>} */
  #written = new Map();

  /**
   * The value of a key. It is examined once, however often it is drawn.
   * @param {{ key: Bytes, value: Bytes }} entry
   */
  static of(entry) {
    const value = known.get(entry) ?? new Value(entry.key, entry.value);
    known.set(entry, value);
    return value;
  }

  /**
   * @param {Bytes} key
   * @param {Bytes} bytes
   */
  constructor(key, bytes) {
    const text = toText(bytes);
    this.#bytes = bytes;
    this.#text = text === undefined || /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
    const json = this.#text === undefined ? decodeObject(bytes) : parseJson(this.#text);
    this.#document = json instanceof JsonObject || Array.isArray(json) ? json : undefined;

    /** The kind of a Kubernetes object. */
    this.kind = kindOf(bytes, this.#document);
    /** Whether it is a Secret of Kubernetes. The key decides for one that cannot be decoded, unless it is encrypted. */
    this.isSecret = this.kind ? this.kind === "Secret (v1)" : key.startsWith("/registry/secrets/");
    const isYaml = this.#text !== undefined && (/\.ya?ml$/.test(key) || /^[\w.-]+:( .*)?\n/m.test(this.#text));
    /** @type {Format[]} */
    this.formats = this.#document
      ? ["text", "json", "yaml", "hex"]
      : isYaml
        ? ["text", "yaml", "hex"]
        : ["text", "hex"];
    /** @type {Format} */
    this.bestFormat = this.#text === undefined ? "hex" : "text";
    if (this.#document) this.bestFormat = this.kind ? "yaml" : "json";
    else if (isYaml) this.bestFormat = "yaml";
  }

  /** @param {Format} format */
  as(format) {
    const written = this.#written.get(format) ?? this.#write(format);
    this.#written.set(format, written);
    return written;
  }

  /** @param {Format} format */
  #write(format) {
    if (format === "hex") return hexDump(this.#bytes);
    if (format === "json" && this.#document) return formatJson(this.#document);
    if (format === "yaml" && this.#document) return formatYaml(this.#document);
    return this.#text ?? printable(this.#bytes);
  }
}
