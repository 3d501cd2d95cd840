// How a client of Keystead describes its process in a lock's key, a registration or the record of a job.

/** @import { JsonObject } from "../formats/json.js" */
/** @typedef {{ host: string, program: string, pid: number, sinceSecs: number }} Process */

/** The end of the year 9999. */
export const MAX_UNIX_SECS = 253_402_300_799;

/**
 * @param {number | undefined} value
 * @returns {value is number}
 */
export function isUnixSecs(value) {
  return value !== undefined && Number.isInteger(value) && value >= 0 && value <= MAX_UNIX_SECS;
}

/**
 * @param {number | undefined} value
 * @returns {value is number}
 */
export function isUint32(value) {
  return value !== undefined && value === value >>> 0;
}

/**
 * Returns undefined for what other clients write.
 * @param {JsonObject | undefined} fields
 * @returns {Process | undefined}
 */
export function decodeProcess(fields) {
  const [host, program] = [fields?.string("host"), fields?.string("program")];
  const [pid, sinceSecs] = [fields?.number("pid"), fields?.number("since")];
  if (host === undefined || program === undefined || !isUint32(pid)) return undefined;
  return isUnixSecs(sinceSecs) ? { host, program, pid, sinceSecs } : undefined;
}
