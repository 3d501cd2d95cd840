// The history of a prefix: who changed which of its keys, and when. Deleted keys are listed too.

import { prefixRange, within } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { follow } from "../../dom/live.js";
import { href, hrefWith, numberParameter } from "../../dom/route.js";
import { printable } from "../../formats/bytes.js";
import { changesSource } from "../../model/changes.js";
import { authorName, changeTime, deletionName } from "../../widgets/author.js";
import { changeButton, changesAllowed } from "../../widgets/changes.js";
import { badge, empty, loaded, notice } from "../../widgets/notice.js";
import { table } from "../../widgets/table.js";
import { confirmUndo } from "./undo.js";

/** @import { Change } from "../../api/changes.js" */
/** @import { Range } from "../../api/ranges.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/**
 * @param {Range[]} readable
 * @param {Bytes} prefix
 */
export function changesTab(readable, prefix) {
  const page = { before_revision: numberParameter("before"), before_index: numberParameter("index") };
  const id = `changes ${page.before_revision} ${page.before_index} ${prefix}`;
  return loaded(follow(id, changesSource(readable, prefix, page)), (listing) => {
    const { changes, more, compacted, authors } = listing;
    if (authors === "unsupported") {
      const why = "It stores no times and authors. The command line finds the revisions by reading its whole history.";
      return empty("file", "This server cannot list changes", why, "keystead history PREFIX --prefix");
    }
    const undo = (/** @type {Change} */ { key, revision }) => {
      // A user who may read only a part of the prefix undoes that part.
      const [range = prefixRange(prefix)] = within(readable, prefixRange(prefix)).filter(
        ({ start, end }) => start <= key && key < end,
      );
      confirmUndo(range, revision);
    };
    return [
      authors === "disabled" &&
        notice(
          "neutral",
          "This cluster stores no times and authors yet. ",
          h("code", "keystead history --enable"),
          " starts recording them.",
        ),
      changes.length > 0 &&
        table("Changes", changes, ({ revision, key }) => `${revision} ${key}`, [
          { title: "Revision", type: "number", cell: ({ revision }) => `${revision}` },
          { title: "Key", cell: ({ key }) => historyLink(key, prefix) },
          {
            title: "Change",
            cell: (it) => (it.isDeleted ? badge("bad", deletionName(it.author)) : badge("neutral", "Put")),
          },
          { title: "When", cell: ({ author }) => changeTime(author) },
          { title: "By", cell: ({ author }) => authorName(author) },
          changesAllowed() && {
            title: "Action",
            type: "action",
            cell: (it) =>
              it.lease === 0n &&
              it.revision > compacted &&
              changeButton("Undo", () => undo(it), { label: `Undo revision ${it.revision}` }),
          },
        ]),
      !more &&
        h(
          "p.footnote",
          changes.length === 0 && "No changes were found. ",
          compacted > 1n && "Older history has been compacted.",
        ),
      pageLinks(more ? changes.at(-1) : undefined, page.before_revision > 0n),
    ];
  });
}

/**
 * @param {Change | undefined} last The change before which the next page begins, if there is one.
 * @param {boolean} hasNewer
 */
function pageLinks(last, hasNewer) {
  const link = (/** @type {string} */ text, before = "", index = "") =>
    h("a.button", { href: hrefWith({ before, index }) }, text);
  return (
    (hasNewer || last) &&
    h(
      "nav.actions.pages",
      { "aria-label": "Pages" },
      hasNewer && link("Newest changes"),
      last && link("Older changes", `${last.revision}`, `${last.index}`),
      last && last.index > 0 && link(`Skip the rest of revision ${last.revision}`, `${last.revision}`),
    )
  );
}

/**
 * @param {Bytes} key
 * @param {Bytes} prefix
 */
function historyLink(key, prefix) {
  const target = href("keys", { key: printable(key), tab: "history" });
  return h("a.name", { href: target }, printable(key.slice(prefix.length) || key));
}
