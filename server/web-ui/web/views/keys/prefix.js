// A prefix: how many keys it has, and which of its children take the space.

import { prefixRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { follow, perform } from "../../dom/live.js";
import { route } from "../../dom/route.js";
import { printable } from "../../formats/bytes.js";
import { count, number, percent, size } from "../../formats/units.js";
import { spaceSource } from "../../model/space.js";
import { countSource } from "../../model/tree.js";
import { Usage, usageSource } from "../../model/usage.js";
import { changeButton } from "../../widgets/changes.js";
import { choice } from "../../widgets/controls.js";
import { childHref } from "../../widgets/links.js";
import { empty, failure, loaded } from "../../widgets/notice.js";
import { spaceReport } from "../../widgets/space.js";
import { bar, facts, table } from "../../widgets/table.js";
import { changesTab } from "./changes.js";
import { confirmPrefixDeletion } from "./deletion.js";
import { pathHeader } from "./path.js";

/** @import { Range } from "../../api/ranges.js" */
/** @import { Content } from "../../dom/element.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/** A prefix with more keys is measured only when the user asks for it. */
const SMALL_KEYS = 1000;

const WITHOUT_HISTORY =
  "Sizes count only current keys and values, and their history may take far more. " +
  "Only a current Keystead measures that, for a user who may read the whole prefix.";

/**
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {boolean} isLimited
 */
export function prefixPanel(readable, prefix, isLimited) {
  const live = follow(`count ${prefix}`, countSource(readable, prefix));
  const { start, end } = prefixRange(prefix);
  const readsAll = readable.some((range) => range.start <= start && range.end >= end);
  const space = readsAll ? follow(`space ${prefix}`, spaceSource(prefix)) : undefined;
  const canDelete = prefix !== "" && Boolean(live.value?.total);
  const remove = canDelete && changeButton("Delete prefix", () => confirmPrefixDeletion(prefix), { isDangerous: true });
  const { tab = "" } = route().query;
  return h(
    "section.card.panel",
    { key: `prefix ${prefix}`, "aria-label": "Prefix" },
    pathHeader(prefix, remove),
    choice("tabs", "Parts of the prefix", "tab", tab, [
      ["", "Space"],
      ["history", "History"],
    ]),
    loaded(live, ({ total }) => {
      if (tab === "history") return changesTab(readable, prefix);
      if (total === 0 && isLimited)
        return empty("key", "This user sees no key here", "There may be keys that they have no permission to read.");
      // Deleted keys take space too.
      if (total === 0 && !space?.value?.total.bytes) {
        const title = prefix ? "No key has this prefix" : "There are no keys";
        return empty(
          "key",
          title,
          "A key appears here as soon as a client writes it.",
          prefix ? undefined : "keystead put greeting hello",
        );
      }
      if (space && space.value !== null) return loaded(space, (value) => value !== null && spaceReport(prefix, value));
      if (total > SMALL_KEYS) return largePrefix(readable, prefix, total);
      return loaded(follow(`usage ${prefix}`, usageSource(readable, prefix)), (usage) => report(prefix, total, usage));
    }),
  );
}

/**
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {number} total
 */
function largePrefix(readable, prefix, total) {
  const task = perform(`measure ${prefix}`, () => new Usage(readable, prefix), { isPaused: true });
  const { work } = task;
  const line = (/** @type {Content} */ text, /** @type {string} */ label, /** @type {() => void} */ onclick) =>
    h("div.progress", h("p.muted", text), h("button", { onclick }, label));
  if (task.isPaused && work.keys === 0) {
    const cost =
      "To see which prefixes use the most space, the web UI must read every value. You can stop it at any time.";
    return [facts([["Keys", number(total)]]), line(cost, "Measure space", () => task.resume())];
  }
  const share = work.keys / total;
  const state = work.done
    ? line(`Measured at revision ${number(work.pager.revision)}.`, "Measure again", () => task.repeat())
    : line(
        [`Measured ${count(work.keys, "key")} so far (${percent(share)})`, bar(share)],
        task.isPaused ? "Continue" : "Stop",
        () => (task.isPaused ? task.resume() : task.pause()),
      );
  return report(prefix, total, work, state, task.error && failure(task.error));
}

/**
 * @param {Bytes} prefix
 * @param {number} total
 * @param {Usage} usage
 * @param {Content[]} state
 */
function report(prefix, total, usage, ...state) {
  const { largest } = usage;
  const otherKeys = usage.keys - largest.reduce((sum, { keys }) => sum + keys, 0);
  const otherBytes = usage.bytes - largest.reduce((sum, { bytes }) => sum + bytes, 0);
  const others = otherKeys > 0 && `The rest takes ${size(otherBytes)} in ${count(otherKeys, "key")}. `;
  return [
    facts([
      ["Keys", number(total)],
      ["Size", `${usage.done ? "" : "at least "}${size(usage.bytes)}`],
    ]),
    state,
    h(
      "div.usage",
      table("Space by prefix", largest, ({ path }) => path, [
        {
          title: "Largest",
          cell: (child) =>
            h("a.name", { href: childHref(child) }, printable(child.path.slice(prefix.length) || child.path)),
        },
        {
          title: "Share",
          cell: ({ bytes }) => h("span.gauge", bar(bytes / usage.bytes), percent(bytes / usage.bytes)),
        },
        { title: "Keys", type: "number", cell: ({ keys }) => number(keys) },
        { title: "Size", type: "number", cell: ({ bytes }) => size(bytes) },
      ]),
    ),
    h("p.footnote", others, WITHOUT_HISTORY),
  ];
}
