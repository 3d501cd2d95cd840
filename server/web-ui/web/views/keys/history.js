// The history of a key: each version with its difference from the one before, and the way back to it.

import { keyRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { follow } from "../../dom/live.js";
import { hrefWith, route } from "../../dom/route.js";
import { number, size } from "../../formats/units.js";
import { Value } from "../../formats/value.js";
import { fullHistorySource, historySource } from "../../model/history.js";
import { authorName, changeTime, deletionName } from "../../widgets/author.js";
import { changeButton } from "../../widgets/changes.js";
import { differenceBlock, valueBlock } from "../../widgets/code.js";
import { badge, loaded } from "../../widgets/notice.js";
import { confirmRestore } from "./editor.js";
import { confirmUndo } from "./undo.js";

/** @import { KeyValue } from "../../api/kv.js" */
/** @import { Bytes } from "../../formats/bytes.js" */
/** @import { History, Version } from "../../model/history.js" */

/** The history grows by this many versions at a time. */
const STEP = 10;

let wanted = { key: "", versions: STEP };

/**
 * @param {Bytes} key
 * @param {KeyValue | undefined} current
 */
export function historyTab(key, current) {
  if (wanted.key !== key) wanted = { key, versions: STEP };
  const live = route().query["deleted"]
    ? follow(`full history ${key}`, fullHistorySource(key))
    : follow(
        `history ${key}`,
        historySource(key, () => wanted.versions),
      );
  const showOlder = () => {
    wanted.versions += STEP;
    live.start();
  };
  return loaded(live, ({ versions, end }) => {
    // While there is more, the oldest version is read only for the difference of the one after it.
    const shown = versions.slice(0, Math.min(wanted.versions, versions.length - Number(end === "more")));
    const items = shown.map((version, index) => item(version, versions[index + 1], current, index === 0));
    return [
      h("ol.history", { "aria-label": "History" }, items),
      shown.length < versions.length
        ? h("div.progress", h("button", { onclick: showOlder }, "Show older versions"))
        : ending(end, versions.length > 0),
    ];
  });
}

/**
 * @param {Version} entry
 * @param {KeyValue | undefined} before
 * @param {KeyValue | undefined} current
 * @param {boolean} isNewest Only the newest change can be undone without overwriting another.
 */
function item(entry, before, current, isNewest) {
  const { key, modRevision, version, lease, author } = entry;
  const made = author && h("p.author", changeTime(author), " by ", authorName(author));
  const undo =
    isNewest &&
    lease === 0n &&
    changeButton("Undo", () => confirmUndo(keyRange(key), modRevision), { label: `Undo revision ${modRevision}` });
  const properties = { key: `${modRevision}`, "aria-label": `Revision ${modRevision}` };
  if (version === 0n)
    return h(
      "li",
      properties,
      h("header", h("h3", `Revision ${modRevision}`), badge("bad", deletionName(author)), undo),
      made,
    );
  const isCurrent = modRevision === current?.modRevision;
  return h(
    "li",
    properties,
    h(
      "header",
      h("h3", h("a", { href: hrefWith({ tab: "", revision: `${modRevision}` }) }, `Revision ${modRevision}`)),
      isCurrent && badge("good", "Current"),
      version === 1n && badge("neutral", "Created"),
      h("p.muted", `Version ${number(version)}, ${size(entry.value.length)}`),
      !isCurrent &&
        changeButton("Restore", () => confirmRestore(entry, current), { label: `Restore revision ${modRevision}` }),
      undo,
    ),
    made,
    version === 1n || before
      ? differenceBlock(version === 1n ? undefined : before, entry)
      : valueBlock(entry, Value.of(entry).bestFormat),
  );
}

/**
 * @param {History["end"]} end
 * @param {boolean} hasVersions
 */
function ending(end, hasVersions) {
  if (end === "compacted") return h("p.footnote", "Older history has been compacted.");
  if (end === "limit")
    return h(
      "p.footnote",
      "The web UI cannot load more history. ",
      h("code", "keystead get --rev"),
      " reads older versions.",
    );
  if (end !== "created")
    return h("p.footnote", hasVersions ? "This is the whole history." : "This key has never existed.");
  const cost = "To find versions from before a deletion, the server must read through its whole history.";
  return h(
    "div.progress",
    h("p.muted", cost),
    h("a.button", { href: hrefWith({ deleted: "1" }) }, "Find deleted versions"),
  );
}
