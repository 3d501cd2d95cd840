// The history of a key: each version with its difference from the one before, and the way back to it.

import { keyRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { follow } from "../../dom/live.js";
import { hrefWith, numberParameter, route } from "../../dom/route.js";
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

let wanted = { page: "", versions: STEP };

/**
 * @param {Bytes} key
 * @param {KeyValue | undefined} current
 */
export function historyTab(key, current) {
  const before = numberParameter("before");
  const page = `${before} ${key}`;
  if (wanted.page !== page) wanted = { page, versions: STEP };
  const live = route().query["deleted"]
    ? follow(`full history ${page}`, fullHistorySource(key, before))
    : follow(
        `history ${page}`,
        historySource(key, before, () => wanted.versions),
      );
  const showOlder = () => {
    wanted.versions += STEP;
    live.start();
  };
  return loaded(live, ({ versions, end, compacted = 0n }) => {
    // While there is more, the oldest version is read only for the difference of the one after it.
    const available = versions.slice(0, end === "more" || end === "limit" ? -1 : undefined);
    const shown = available.slice(0, wanted.versions);
    const items = shown.map((version, index) =>
      item(version, versions[index + 1], current, index === 0 && !before && version.modRevision > compacted),
    );
    return [
      before > 0n && h("div.progress", h("a.button", { href: hrefWith({ before: "" }) }, "Newest versions")),
      h("ol.history", { "aria-label": "History" }, items),
      end === "more" || shown.length < available.length
        ? h("div.progress", h("button", { onclick: showOlder }, "Show older versions"))
        : ending(end, shown.at(-1), before > 0n),
    ];
  });
}

/**
 * @param {Version} entry
 * @param {KeyValue | undefined} before
 * @param {KeyValue | undefined} current
 * @param {boolean} canUndo Only the newest change can be undone without overwriting another, until it is compacted.
 */
function item(entry, before, current, canUndo) {
  const { key, modRevision, version, lease, author } = entry;
  const made = author && h("p.author", changeTime(author), " by ", authorName(author));
  const undo =
    canUndo &&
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
 * @param {Version | undefined} oldest
 * @param {boolean} hasNewer
 */
function ending(end, oldest, hasNewer) {
  if (end === "compacted") return h("p.footnote", "Older history has been compacted.");
  if (end === "limit") {
    return h(
      "div.progress",
      h("a.button", { href: hrefWith({ before: `${oldest?.modRevision}` }) }, "Show older versions"),
    );
  }
  if (end !== "created") {
    const whole = oldest ? "This is the whole history." : "This key has never existed.";
    return h("p.footnote", hasNewer ? "There are no older versions." : whole);
  }
  const cost = "To find versions from before a deletion, the server must read through its whole history.";
  return h(
    "div.progress",
    h("p.muted", cost),
    h("a.button", { href: hrefWith({ deleted: "1" }) }, "Find deleted versions"),
  );
}
