// The dialogs that delete. Each says how many keys it will take, and takes none if one has changed since.

import { countKeys, deleteIfUnchanged, deleteRangeIfUnchanged } from "../../api/kv.js";
import { keyRange, prefixRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { redraw } from "../../dom/redraw.js";
import { printable } from "../../formats/bytes.js";
import { count } from "../../formats/units.js";
import { openDialog } from "../../widgets/dialog.js";
import { notice } from "../../widgets/notice.js";
import { confirmUndo } from "./undo.js";

/** @import { KeyValue } from "../../api/kv.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/**
 * @param {KeyValue} shown
 * @param {string} [effect] What follows from the deletion.
 * @param {KeyValue[]} blockers For a waiting client, the keys behind which it must still be waiting.
 */
export function confirmKeyDeletion(shown, effect, blockers = []) {
  const name = printable(shown.key);
  /** @type {{ current: KeyValue | undefined } | undefined} */
  let conflict;
  const run = async () => {
    const { applied, current, revision } = await deleteIfUnchanged(shown, blockers);
    const undo = shown.lease === 0n ? () => confirmUndo(keyRange(shown.key), revision) : undefined;
    if (applied) return { text: `Deleted ${name}.`, undo };
    conflict = { current };
    return undefined;
  };
  openDialog(() => {
    const title = "Delete a key";
    if (conflict?.current?.modRevision === shown.modRevision) {
      const why = " The queue has moved, so this client may hold the lock now.";
      return { title, body: notice("bad", h("strong", "Nothing was deleted."), why) };
    }
    if (conflict) {
      const what = conflict.current
        ? `has written ${name} at revision ${conflict.current.modRevision}`
        : `has already deleted ${name}`;
      return { title, body: notice("bad", h("strong", "Nothing was deleted."), ` Someone else ${what}.`) };
    }
    return {
      title,
      body: [
        h("p", "This deletes ", h("strong", "1 key"), ": ", h("code", name)),
        effect && notice("warning", effect),
        h("p.footnote", `It is deleted only if it is still at revision ${shown.modRevision}.`),
      ],
      action: { label: "Delete 1 key", isDangerous: true, run },
    };
  });
}

/** @param {Bytes} prefix */
export function confirmPrefixDeletion(prefix) {
  const range = prefixRange(prefix);
  /** @type {{ total: number, revision: bigint } | Error | undefined} */
  let counted;
  let hasConflict = false;
  const recount = async () => {
    counted = await countKeys([range]).catch((/** @type {unknown} */ error) => /** @type {Error} */ (error));
    redraw();
  };
  void recount();
  openDialog(() => {
    const title = "Delete a prefix";
    if (!counted) return { title, body: h("p.loading", "Counting the keys…") };
    if (counted instanceof Error) {
      const body = notice("bad", `The keys could not be counted: ${counted.message}.`);
      return { title, body, action: { label: "Count again", run: () => recount().then(() => undefined) } };
    }
    const { total, revision } = counted;
    const keys = count(total, "key");
    const run = async () => {
      const deleted = await deleteRangeIfUnchanged(range, revision);
      const text = `Deleted the keys with the prefix ${printable(prefix)}.`;
      if (deleted) return { text, undo: () => confirmUndo(range, deleted) };
      await recount();
      hasConflict = true;
      return undefined;
    };
    return {
      title,
      body: [
        hasConflict &&
          notice(
            "bad",
            h("strong", "Nothing was deleted."),
            " Someone else has written below this prefix, so the keys were counted again.",
          ),
        h("p", "This deletes ", h("strong", keys), " with the prefix ", h("code", printable(prefix))),
        h("p.footnote", `They are deleted only if none was created or changed after revision ${revision}.`),
      ],
      action: { label: `Delete ${keys}`, isDangerous: true, isDisabled: total === 0, run },
    };
  });
}
