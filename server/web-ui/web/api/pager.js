// Reads ranges of any size page by page, in the order of their keys.
//
// etcd counts the whole rest of a range for each page, which makes a long scan quadratic. So after a slow page the
// pager asks only for the keys that share some bytes with its position, and widens this window when it runs dry.

import { sharedLength } from "../formats/bytes.js";
import { failedAs } from "./gateway.js";
import { readRange } from "./kv.js";
import { END, prefixRange, within } from "./ranges.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @import { KeyValue } from "./kv.js" */
/** @import { Range } from "./ranges.js" */

/** Pages grow until they have about this many bytes, or the most keys. */
const PAGE_BYTES = 1024 * 1024;
const MAX_PAGE_KEYS = 4000;

/** The size of the next values is unknown, so pages with values start small and stay smaller. */
const FIRST_PAGE_VALUES = 32;
const MAX_PAGE_VALUES = 1000;

/** A page narrows the window if it took this long, and the server counted this many keys for it. */
const SLOW_MS = 25;
const WIDE_KEYS = 50_000;

export class Pager {
  #ranges;
  #keysOnly;
  #limit;
  /** How many bytes the keys of the window share with the position. */
  #depth = 0;
  /** The revision of the first page. Later pages are not pinned to it, so a compaction cannot end a scan. */
  revision = 0n;

  /**
   * @param {Range[]} ranges Sorted, and without overlap.
   * @param {"keys" | "values"} content
   */
  constructor(ranges, content) {
    this.#ranges = ranges;
    this.#keysOnly = content === "keys";
    this.#limit = this.#keysOnly ? MAX_PAGE_KEYS : FIRST_PAGE_VALUES;
  }

  get done() {
    return this.#ranges.length === 0;
  }

  /**
   * Reads the next page, which may be empty before the end. After a failure, it can be called again.
   * @param {AbortSignal} signal
   * @returns {Promise<KeyValue[]>}
   */
  async next(signal, mostKeys = Infinity) {
    const [rest] = this.#ranges;
    if (!rest) return [];
    const [window = rest] = within([rest], prefixRange(rest.start.slice(0, this.#depth)));
    const limit = Math.min(mostKeys, this.#limit);
    const started = performance.now();
    let page;
    try {
      page = await readRange(window, { limit, keys_only: this.#keysOnly }, signal);
    } catch (error) {
      if (!failedAs(error, "too large") || limit === 1) throw error;
      this.#limit = Math.ceil(limit / 16);
      return [];
    }
    this.revision ||= page.revision;
    const [first, last] = [page.entries.at(0), page.entries.at(-1)];
    if (page.more && first && last) {
      this.#moveTo(`${last.key}\0`);
      this.#resize(page.entries);
      const isSlow = page.count > WIDE_KEYS && performance.now() - started > SLOW_MS;
      if (isSlow) this.#depth = Math.max(this.#depth + 1, sharedLength(first.key, last.key));
    } else {
      this.#moveTo(window.end);
      if (page.count < limit / 2) this.#depth = Math.max(0, Math.min(this.#depth, window.end.length) - 1);
    }
    return page.entries;
  }

  /**
   * Continues after the last key with this prefix.
   * @param {Bytes} prefix
   */
  skip(prefix) {
    this.#moveTo(prefixRange(prefix).end);
    // The window must have room for the neighbours of the prefix.
    this.#depth = Math.max(0, Math.min(this.#depth, prefix.length - 2));
  }

  /** @param {Bytes} start */
  #moveTo(start) {
    this.#ranges = within(this.#ranges, { start, end: END });
  }

  /** @param {KeyValue[]} entries */
  #resize(entries) {
    const bytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const fitting = Math.ceil((entries.length * PAGE_BYTES) / bytes);
    this.#limit = Math.min(fitting, this.#limit * 4, this.#keysOnly ? MAX_PAGE_KEYS : MAX_PAGE_VALUES);
  }
}
