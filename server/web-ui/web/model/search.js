// Searches keys. Those that begin with the text come from one read. The server has no other index, so the rest is a
// scan, which ends when it has found enough. A watch from the start of the scan keeps the matches current. If the watch
// fails, the scan is repeated.

import { countKeys } from "../api/kv.js";
import { Pager } from "../api/pager.js";
import { prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";
import { sleep } from "../dom/live.js";
import { fromPrintable, printable } from "../formats/bytes.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */

/** A search pauses after each such number of matches, and ends at the most. */
const MATCHES = { step: 100, most: 2000 };

/** A scan is repeated after a pause that is this many times as long as it took. */
const REST_FACTOR = 2;

export class Search {
  #ranges;
  #directRanges;
  #pattern;
  #inValues;
  /** @type {{ direct: Pager, all: Pager, startedMs: number } | undefined} */
  #scan;
  #restUntilMs = 0;
  /** @type {Set<Bytes>} */
  #found = new Set();
  /**
   * The matches of the last scan, which are shown until its repetition has ended.
   * @type {Set<Bytes> | undefined}
   */
  #earlier;
  /**
   * The keys that the watch has reported while a page is being read. The page may be older.
   * @type {Set<Bytes> | undefined}
   */
  #overtaken;
  #wanted = MATCHES.step;
  #hasEnough = false;
  #hasMissedChanges = false;
  examined = 0;
  total = 0;
  /** At the start of the scan, or 0 before it. */
  revision = 0n;

  /**
   * @param {Range[]} readable
   * @param {Bytes} prefix Only keys with this prefix are searched.
   * @param {string} text The case of its ASCII letters does not matter.
   * @param {boolean} inValues
   */
  constructor(readable, prefix, text, inValues) {
    const bytes = fromPrintable(text);
    this.#ranges = within(readable, prefixRange(prefix));
    this.#directRanges = within(this.#ranges, prefixRange(bytes.startsWith(prefix) ? bytes : prefix + bytes));
    this.#pattern = patternFor(bytes);
    this.#inValues = inValues;
  }

  get matches() {
    return [...(this.#earlier ?? this.#found)].slice(0, this.#wanted);
  }

  /** Whether the matches that are shown may be out of date. */
  get isUpdating() {
    return this.#hasMissedChanges || this.#earlier !== undefined;
  }

  /** Whether all matches are shown. */
  get isComplete() {
    return this.done && this.#scan?.all.done === true && this.#found.size <= this.#wanted;
  }

  get done() {
    return this.#hasScanned && !this.#hasMissedChanges;
  }

  get #hasScanned() {
    return this.#scan !== undefined && (this.#scan.all.done || this.#hasEnough);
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
    const scan = this.#scan;
    if (!scan || this.#hasScanned) return this.#begin(signal);
    const isScanning = scan.direct.done;
    const overtaken = (this.#overtaken = new Set());
    const entries = await (isScanning ? scan.all.next(signal) : scan.direct.next(signal, MATCHES.step + 1));
    this.#overtaken = undefined;
    if (isScanning) this.examined += entries.length;
    for (const entry of entries) if (!overtaken.has(entry.key)) this.#examine(entry);
    this.#hasEnough = this.#found.size > this.#wanted;
    if (!this.#hasScanned) return;
    this.#earlier = undefined;
    this.#restUntilMs = performance.now() + REST_FACTOR * (performance.now() - scan.startedMs);
  }

  /** @param {AbortSignal} signal */
  async #begin(signal) {
    await sleep(this.#restUntilMs - performance.now(), signal);
    const { total, revision } = await countKeys(this.#ranges, signal);
    [this.total, this.revision, this.examined] = [total, revision, 0];
    [this.#earlier, this.#found] = [this.#scan && this.#found, new Set()];
    [this.#hasEnough, this.#hasMissedChanges] = [false, false];
    this.#scan = {
      direct: new Pager(this.#directRanges, "keys"),
      all: new Pager(this.#ranges, this.#inValues ? "values" : "keys"),
      startedMs: performance.now(),
    };
  }

  /**
   * Applies the changes since `revision`. They can be applied again, so a watch that was stopped loses none.
   * @param {() => void} proceed Is called when the search has become unfinished again.
   * @returns {Source<bigint>}
   */
  changes(proceed) {
    return {
      load: async () => this.revision,
      outdated: (revision, { signal, publish }) =>
        watch(this.#ranges, revision, signal, (changes) => {
          for (const { key } of changes) this.#overtaken?.add(key);
          if (changes.filter((change) => this.#examine(change)).length > 0) publish(revision);
          return false;
        }).catch((/** @type {unknown} */ error) => {
          const wasDone = this.done;
          this.#hasMissedChanges = true;
          if (wasDone) proceed();
          throw error;
        }),
    };
  }

  /**
   * Returns whether the key is or was a match.
   * @param {KeyValue} entry
   */
  #examine({ key, value, version }) {
    const isMatch = version > 0n && (this.#pattern.test(key) || (this.#inValues && this.#pattern.test(value)));
    if (!isMatch) return [this.#found, this.#earlier].filter((keys) => keys?.delete(key)).length > 0;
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
