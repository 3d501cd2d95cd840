// A write of one key, and what it has learned from attempts that failed.

import { failedAs } from "../api/gateway.js";
import { putIfUnchanged } from "../api/kv.js";
import { leaseId } from "../formats/units.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Bytes } from "../formats/bytes.js" */

export class Write {
  hasConflict = false;
  #expectedLease;
  /**
   * The value of the last attempt that got no response.
   * @type {Bytes | undefined}
   */
  #unconfirmed;

  /**
   * @param {KeyValue | undefined} base The version that the write replaces.
   * @param {bigint} expectedLease The lease that the user knows the key to have.
   */
  constructor(base, expectedLease = base?.lease ?? 0n) {
    this.base = base;
    this.#expectedLease = expectedLease;
  }

  /**
   * Returns whether the value is written. If not, the next attempt replaces the version that was in the way.
   * @param {Bytes} key
   * @param {Bytes} value
   */
  async apply(key, value) {
    const { applied, current } = await putIfUnchanged(key, value, this.base).catch((/** @type {unknown} */ error) => {
      if (failedAs(error, "unavailable")) this.#unconfirmed = value;
      throw error;
    });
    if (applied) return true;
    if (value === this.#unconfirmed && current?.value === value && current.lease === (this.base?.lease ?? 0n))
      return true;
    [this.base, this.hasConflict] = [current, true];
    return false;
  }

  /** A warning if the value would get another lease than the user expects. */
  get leaseWarning() {
    const lease = this.base?.lease ?? 0n;
    if (lease === this.#expectedLease) return undefined;
    if (lease !== 0n)
      return `The key now has the lease ${leaseId(lease)}. Your value is deleted when that lease expires.`;
    return `The key had the lease ${leaseId(this.#expectedLease)}. Your value will have no lease, and stays until it is deleted.`;
  }
}
