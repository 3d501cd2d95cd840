// How a client of Keystead describes its process in a lock's key, a registration or the record of a job.

/** @import { JsonObject } from "../formats/json.js" */
/** @typedef {{ host: string, program: string, pid: number, sinceSecs: number }} Process */

/**
 * Returns undefined for what other clients write.
 * @param {JsonObject | undefined} fields
 * @returns {Process | undefined}
 */
export function decodeProcess(fields) {
  const [host, program] = [fields?.string("host"), fields?.string("program")];
  const [pid, sinceSecs] = [fields?.number("pid"), fields?.number("since")];
  if (host === undefined || program === undefined || pid === undefined || sinceSecs === undefined) return undefined;
  return { host, program, pid, sinceSecs };
}
