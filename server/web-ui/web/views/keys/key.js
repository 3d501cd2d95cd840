// One key: its facts, and its value or its history.

import { h } from "../../dom/element.js";
import { follow } from "../../dom/live.js";
import { hrefWith, numberParameter, route } from "../../dom/route.js";
import { printable, toText } from "../../formats/bytes.js";
import { number, size } from "../../formats/units.js";
import { Value } from "../../formats/value.js";
import { keySource } from "../../model/history.js";
import { changeButton } from "../../widgets/changes.js";
import { copy, download } from "../../widgets/clipboard.js";
import { valueBlock } from "../../widgets/code.js";
import { choice } from "../../widgets/controls.js";
import { leaseLink } from "../../widgets/links.js";
import { badge, empty, loaded, notice } from "../../widgets/notice.js";
import { facts } from "../../widgets/table.js";
import { confirmKeyDeletion } from "./deletion.js";
import { openEditor } from "./editor.js";
import { historyTab } from "./history.js";
import { pathHeader } from "./path.js";

/** @import { KeyValue } from "../../api/kv.js" */
/** @import { Live } from "../../dom/live.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

const FORMAT_TITLES = { text: "Text", json: "JSON", yaml: "YAML", hex: "Hex" };

/** @param {Bytes} key */
export function keyPanel(key) {
  const live = follow(`key ${key}`, keySource(key));
  const current = live.value?.entry;
  const { tab = "" } = route().query;
  const at = numberParameter("revision");
  const earlier = at && tab !== "history" ? follow(`earlier ${at} ${key}`, keySource(key, at)) : undefined;
  const shown = earlier ? earlier.value?.entry : current;
  const actions = current
    ? !at && [
        changeButton("Edit", () => openEditor(key, current)),
        changeButton("Delete", () => confirmKeyDeletion(current), { isDangerous: true }),
      ]
    : live.value && changeButton("Create", () => openEditor(key, undefined));
  return h(
    "section.card.panel",
    { key: `key ${key}`, "aria-label": "Key" },
    pathHeader(key, actions),
    loaded(live, () => [
      shown && keyFacts(shown),
      choice("tabs", "Parts of the key", "tab", tab, [
        ["", "Value"],
        ["history", "History"],
      ]),
      tab === "history" ? historyTab(key, current) : earlier ? earlierValue(earlier, at) : valueTab(current),
    ]),
  );
}

/** @param {KeyValue} entry */
function keyFacts(entry) {
  const { kind } = Value.of(entry);
  return facts([
    kind !== undefined && ["Kubernetes", badge("accent", kind)],
    ["Size", size(entry.value.length)],
    ["Version", number(entry.version)],
    ["Changed", `revision ${entry.modRevision}`],
    ["Created", `revision ${entry.createRevision}`],
    entry.lease !== 0n && ["Lease", leaseLink(entry.lease)],
  ]);
}

/**
 * @param {Live<{ entry: KeyValue | undefined, revision: bigint }>} earlier
 * @param {bigint} at
 */
function earlierValue(earlier, at) {
  const back = h("a", { href: hrefWith({ revision: "" }) }, "Show the current value.");
  return [
    notice("neutral", `This is the key as of revision ${at}. `, back),
    loaded(earlier, ({ entry }) => valueTab(entry)),
  ];
}

/** @param {KeyValue | undefined} entry */
function valueTab(entry) {
  if (!entry)
    return empty("file", "This key does not exist", "If it was deleted, its history may still have the value.");
  if (entry.value === "") return h("p.footnote", "The value is empty.");
  const value = Value.of(entry);
  const format = value.formats.find((name) => name === route().query["as"]) ?? value.bestFormat;
  const shownText = () => (format === "text" ? toText(entry.value) : undefined) ?? value.as(format);
  const fileName = printable(entry.key.slice(entry.key.lastIndexOf("/") + 1)) || "value";
  return [
    h(
      "div.toolbar",
      choice(
        "segments",
        "Format",
        "as",
        format,
        value.formats.map((name) => [name, FORMAT_TITLES[name]]),
      ),
      h("button.quiet", { onclick: () => copy(shownText(), "Copied the value.") }, "Copy"),
      h("button.quiet", { onclick: () => download(entry.value, fileName) }, "Download"),
    ),
    valueBlock(entry, format),
  ];
}
