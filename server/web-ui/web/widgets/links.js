// The things that many views mention: keys, leases, processes and times.

import { h } from "../dom/element.js";
import { href } from "../dom/route.js";
import { printable } from "../formats/bytes.js";
import { duration, leaseId } from "../formats/units.js";
import { blank } from "./table.js";

/** @import { Content } from "../dom/element.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Contender } from "../model/locks.js" */
/** @import { Process } from "../model/process.js" */

/**
 * @param {Bytes} key
 * @param {Content} text
 */
export function keyLink(key, text = printable(key)) {
  return h("a.name", { href: href("keys", { key: printable(key) }) }, text);
}

/** @param {{ path: Bytes, isDirectory: boolean }} child */
export function childHref({ path, isDirectory }) {
  return href("keys", { [isDirectory ? "prefix" : "key"]: printable(path) });
}

/** @param {bigint} lease */
export function leaseLink(lease) {
  return lease === 0n ? blank() : h("a.id", { href: href("leases", { id: leaseId(lease) }) }, leaseId(lease));
}

/** @param {Process} process */
export function processName({ host, program, pid }) {
  return h("span", h("strong", host), " ", h("span.muted", `${program}, pid ${pid}`));
}

/** @param {Contender} contender */
export function contenderName({ process, proposal }) {
  if (process) return processName(process);
  return proposal ? h("strong.name", proposal) : h("span.muted", "Unnamed client");
}

/**
 * How long ago something was, or how far ahead it is. The date appears on hover.
 * @param {number | undefined} unixSecs
 */
export function relativeTime(unixSecs) {
  const date = new Date((unixSecs ?? NaN) * 1000);
  if (Number.isNaN(date.getTime())) return blank();
  const ageSecs = (Date.now() - date.getTime()) / 1000;
  const text = ageSecs < -1 ? `in ${duration(-ageSecs)}` : `${duration(ageSecs)} ago`;
  return h("time", { datetime: date.toISOString(), title: date.toLocaleString() }, text);
}

/**
 * A time in UTC, as the command line prints and accepts it. The local time appears on hover.
 * @param {number} unixSecs
 */
export function exactTime(unixSecs) {
  const date = new Date(unixSecs * 1000);
  if (Number.isNaN(date.getTime())) return blank();
  const datetime = date.toISOString().replace(".000", "");
  return h("time", { datetime, title: date.toLocaleString() }, datetime);
}
