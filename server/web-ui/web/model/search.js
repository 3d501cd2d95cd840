// Searches keys. Those that begin with the text come from one read. The server has no other index, so the rest is a
// scan, which ends when it has found enough.

import { countKeys } from "../api/kv.js";
import { Pager } from "../api/pager.js";
import { prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";
import { fromPrintable, printable } from "../formats/bytes.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */

/** A search pauses after each such number of matches, and ends at the most. */
const MATCHES = { step: 100, most: 2000 };

export class Search {
  #ranges;
  #direct;
  #scan;
  #pattern;
  #inValues;
  /** @type {Set<Bytes>} */
  #found = new Set();
  #wanted = MATCHES.step;
  #hasEnough = false;
  examined = 0;
  /** @type {number | undefined} */
  total;

  /**
   * @param {Range[]} readable
   * @param {Bytes} prefix Only keys with this prefix are searched.
   * @param {string} text The case of its ASCII letters does not matter.
   * @param {boolean} inValues
   */
  constructor(readable, prefix, text, inValues) {
    const bytes = fromPrintable(text);
    this.#ranges = within(readable, prefixRange(prefix));
    this.#direct = new Pager(
      within(this.#ranges, prefixRange(bytes.startsWith(prefix) ? bytes : prefix + bytes)),
      "keys",
    );
    this.#scan = new Pager(this.#ranges, inValues ? "values" : "keys");
    this.#pattern = patternFor(bytes);
    this.#inValues = inValues;
  }

  get matches() {
    return [...this.#found].slice(0, this.#wanted);
  }

  /** Whether all matches are shown. */
  get isComplete() {
    return this.#scan.done && this.#found.size <= this.#wanted;
  }

  get done() {
    return this.#scan.done || this.#hasEnough;
  }

  get canFindMore() {
    return this.#wanted < MATCHES.most;
  }

  findMore() {
    this.#wanted += MATCHES.step;
    this.#hasEnough = this.#found.size > this.#wanted;
  }

  /** @param {AbortSignal} signal */
  async step(signal) {
    const isScanning = this.#direct.done;
    const entries = await (isScanning ? this.#scan.next(signal) : this.#direct.next(signal, MATCHES.step + 1));
    if (isScanning) this.examined += entries.length;
    for (const entry of entries) this.#examine(entry);
    this.#hasEnough = this.#found.size > this.#wanted;
  }

  /**
   * Keeps the matches current while the search runs and after it. It misses the changes during a failure of its watch.
   * @returns {Source<bigint>}
   */
  changes() {
    return {
      load: async ({ signal }) => {
        const { total, revision } = await countKeys(this.#ranges, signal);
        this.total = total;
        return revision;
      },
      outdated: (revision, { signal, publish }) =>
        watch(this.#ranges, revision, signal, (changes) => {
          if (changes.filter((change) => this.#examine(change)).length > 0) publish(revision);
          return false;
        }),
    };
  }

  /**
   * Returns whether the key is or was a match.
   * @param {KeyValue} entry
   */
  #examine({ key, value, version }) {
    const isMatch = version > 0n && (this.#pattern.test(key) || (this.#inValues && this.#pattern.test(value)));
    if (!isMatch) return this.#found.delete(key);
    if (this.#found.size <= MATCHES.most) this.#found.add(key);
    return true;
  }

  /**
   * A key as text, in three parts: before the match, the match, and after it.
   * @param {Bytes} key
   */
  split(key) {
    const match = this.#pattern.exec(key);
    const [start, end] = match ? [match.index, match.index + match[0].length] : [0, 0];
    // A space at a cut is not at an end of the key, and so needs no escape.
    const part = (/** @type {number} */ from, /** @type {number} */ to) =>
      printable(`${from > 0 ? "_" : "/"}${key.slice(from, to)}${to < key.length ? "_" : "/"}`).slice(1, -1);
    return [part(0, start), part(start, end), part(end, key.length)];
  }
}

/**
 * The flag `i` would also fold the bytes of UTF-8 as if they were Latin-1.
 * @param {Bytes} bytes
 */
function patternFor(bytes) {
  const literal = (/** @type {string} */ byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const parts = Array.from(bytes, (byte) =>
    /[a-z]/i.test(byte) ? `[${byte.toLowerCase()}${byte.toUpperCase()}]` : literal(byte),
  );
  return new RegExp(parts.join(""));
}
