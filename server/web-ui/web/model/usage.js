// Measures which children of a prefix take the space, where no member does. etcd's API returns the size of a value only
// by sending it, so this reads all current values. Their history is not counted.

import { Pager } from "../api/pager.js";
import { prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";
import { childOf } from "./tree.js";

/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @typedef {{ path: Bytes, isDirectory: boolean, keys: number, bytes: number }} Share */

/** Only the largest children are remembered. */
const KEPT_CHILDREN = 20;

export class Usage {
  #prefix;
  /**
   * The keys come in order, so only this child can still grow.
   * @type {Share | undefined}
   */
  #current;
  /** @type {Share[]} */
  #finished = [];
  keys = 0;
  bytes = 0;

  /**
   * @param {Range[]} readable
   * @param {Bytes} prefix
   */
  constructor(readable, prefix) {
    this.#prefix = prefix;
    this.pager = new Pager(within(readable, prefixRange(prefix)), "values");
  }

  get done() {
    return this.pager.done;
  }

  get largest() {
    return largest(this.#current ? [...this.#finished, this.#current] : this.#finished);
  }

  /** @param {AbortSignal} signal */
  async step(signal) {
    for (const { key, value } of await this.pager.next(signal)) {
      const child = childOf(this.#prefix, key);
      if (this.#current?.path !== child.path) {
        if (this.#current) this.#finished.push(this.#current);
        this.#current = { ...child, keys: 0, bytes: 0 };
      }
      for (const sum of [this, this.#current]) {
        sum.keys += 1;
        sum.bytes += key.length + value.length;
      }
    }
    this.#finished = largest(this.#finished);
  }
}

/** @param {Share[]} shares */
function largest(shares) {
  return shares.toSorted((a, b) => b.bytes - a.bytes).slice(0, KEPT_CHILDREN);
}

/**
 * Measures again after each change. It suits a prefix with few keys.
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @returns {Source<Usage>}
 */
export function usageSource(readable, prefix) {
  return {
    async load({ signal }) {
      const usage = new Usage(readable, prefix);
      while (!usage.done) await usage.step(signal);
      return usage;
    },
    outdated: ({ pager }, { signal }) => watch(within(readable, prefixRange(prefix)), pager.revision, signal),
  };
}
