// What fills the store below a prefix, as a member has measured it.

import { h } from "../dom/element.js";
import { printable } from "../formats/bytes.js";
import { count, duration, number, percent, size } from "../formats/units.js";
import { childHref } from "./links.js";
import { bar, facts, table } from "./table.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Part, Space } from "../model/space.js" */

const SHOWN_CHILDREN = 20;

/** A younger measurement counts as current. */
const FRESH_SECS = 5;

/**
 * @param {Bytes} prefix
 * @param {Space} space
 */
export function spaceReport(prefix, { isDone, total, children, measuredMs, usedBytes, quotaBytes }) {
  if (!isDone) return h("p.loading", `Measuring the space: ${count(total.keys, "key")} so far…`);
  const shown = children.slice(0, SHOWN_CHILDREN);
  const otherBytes = total.bytes - shown.reduce((sum, { bytes }) => sum + bytes, 0);
  const ageSecs = (Date.now() - measuredMs) / 1000;
  const quota = quotaBytes > 0 ? ` of ${size(quotaBytes)}` : "";
  const name = (/** @type {Part} */ part) => [
    h("a.name", { href: childHref(part) }, printable(part.path.slice(prefix.length) || part.path)),
    part.mostly && h("p.footnote", `${percent(part.mostlyBytes / part.bytes)} in `, pathLink(part.mostly, part.path)),
  ];
  return [
    facts([
      ["Keys", number(total.keys)],
      ["Size", size(total.bytes)],
      ["History", `${size(total.historyBytes)} in ${count(total.versions, "old version")}`],
      prefix === "" && ["Store", `${size(usedBytes)}${quota}`],
    ]),
    shown.length > 0 &&
      h(
        "div.usage",
        table("Space by prefix", shown, ({ path }) => path, [
          { title: "Largest", cell: name },
          {
            title: "Share",
            cell: ({ bytes }) => h("span.gauge", bar(bytes / total.bytes), percent(bytes / total.bytes)),
          },
          { title: "Keys", type: "number", cell: ({ keys }) => number(keys) },
          { title: "History", type: "number", cell: ({ historyBytes }) => size(historyBytes) },
          { title: "Size", type: "number", cell: ({ bytes }) => size(bytes) },
        ]),
      ),
    h(
      "p.footnote",
      otherBytes > 0 && `The rest takes ${size(otherBytes)}. `,
      "Sizes include the history: earlier versions and deleted keys, until they are compacted. ",
      "Each version counts with its key, its value and the overhead of its stored row, such as its revisions.",
      ageSecs > FRESH_SECS && ` Measured ${duration(ageSecs)} ago.`,
    ),
  ];
}

/**
 * A link to a key, or to a prefix if it ends with a slash.
 * @param {Bytes} path
 * @param {Bytes} directory Its beginning, which the text leaves out.
 */
export function pathLink(path, directory = "") {
  return h(
    "a.name",
    { href: childHref({ path, isDirectory: path.endsWith("/") }) },
    printable(path.slice(directory.length)),
  );
}
