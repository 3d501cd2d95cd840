// The findings about the condition that each member reports, as in `tools/status/src/conditions.rs`.

import { count, list } from "../formats/units.js";

/** @import { Cluster } from "./cluster.js" */
/** @import { Finding } from "./finding.d.ts" */

const REPLACE = "Check its disk, and replace the member with one that has an empty directory.";

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
export function* withdrawals({ members }) {
  for (const { name, status } of members) {
    if (!status?.withdrawn) continue;
    const [cause, advice] = withdrawal(status.withdrawn, status.missingBytes);
    yield { tone: "bad", sentence: `${name} is out of service, because ${cause}.`, advice };
  }
}

/**
 * @param {string} reason
 * @param {number} missingBytes
 * @returns {[cause: string, advice: string]}
 */
function withdrawal(reason, missingBytes) {
  const others = "the others serve meanwhile.";
  if (reason === "NOSPACE")
    return ["its disk is full", `${freeSpace(missingBytes)} The member then catches up by itself; ${others}`];
  if (reason === "CORRUPT") return ["its store is damaged", `${REPLACE} The others serve meanwhile.`];
  if (reason === "SUSPECT")
    return ["it is verifying its store after a crash", `It returns by itself if the store is intact; ${others}`];
  return ["it cannot keep up with the cluster", `It returns by itself when it has caught up; ${others}`];
}

/**
 * These come early, because a member whose disk hangs may also know no leader.
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
export function* disks({ members }) {
  for (const { name, status } of members) {
    if (!status?.stalledDisks.length) continue;
    yield {
      tone: "bad",
      sentence: `The disk of ${name} hangs or is very slow, so its ${list(status.stalledDisks)} cannot be written.`,
      advice: "Check the disk. The member is not ready until the disk recovers; if it does not, replace the member.",
    };
  }
}

/**
 * The conditions of members that still serve what they can.
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
export function* inService({ members }) {
  for (const { name, status } of members) {
    if (!status || status.withdrawn) continue;
    if (status.condition === "full")
      yield { tone: "bad", sentence: `The disk of ${name} is full.`, advice: freeSpace(status.missingBytes) };
    if (status.condition === "damaged")
      yield { tone: "bad", sentence: `The store of ${name} is damaged.`, advice: REPLACE };
    if (status.condition === "suspect")
      yield {
        tone: "warning",
        sentence: `${name} is verifying its store after a crash.`,
        advice: "Check its disk. The member reports it if the store is damaged.",
      };
    if (status.condition === "stopping")
      yield {
        tone: "warning",
        sentence: `${name} is stopping.`,
        advice: "Let it return before you stop another member.",
      };
  }
}

/**
 * The scrubs that do not succeed, unless they have already found their members damaged.
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
export function* scrubs({ members }) {
  for (const { name, status, metrics } of members) {
    if (!status || status.condition === "damaged") continue;
    if (metrics?.sum("keystead_scrub_failing") === 1)
      yield {
        tone: "bad",
        sentence: `The scrub of ${name} cannot read its store.`,
        advice: "Check its disk; its log has the error. A read error that lasts counts as damage.",
      };
    else if (metrics?.sum("keystead_scrub_overdue") === 1)
      yield {
        tone: "warning",
        sentence: `The scrub of ${name} is overdue.`,
        advice: "It scrubs its store now. If this lasts, check its disk and its CPU.",
      };
  }
}

/** @param {number} missingBytes */
function freeSpace(missingBytes) {
  if (missingBytes === 0) return "Free space or inodes on that disk.";
  return `Free another ${count(Math.ceil(missingBytes / 1e6), "MB", "MB")} on that disk.`;
}
