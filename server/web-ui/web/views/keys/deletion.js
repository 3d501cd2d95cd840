// The dialogs that delete. Each says how many keys it will take and whether that can be undone, and takes none if one
// has changed since.

import { countKeys, deleteIfUnchanged, deleteRangeIfUnchanged } from "../../api/kv.js";
import { keyRange, prefixRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { redraw } from "../../dom/redraw.js";
import { printable } from "../../formats/bytes.js";
import { count } from "../../formats/units.js";
import { fitsUndo, isWork, readIfUndoable } from "../../model/undo.js";
import { openDialog } from "../../widgets/dialog.js";
import { notice } from "../../widgets/notice.js";
import { confirmUndo, UNDO_LIMIT, undoCommand } from "./undo.js";

/** @import { KeyValue } from "../../api/kv.js" */
/** @import { Range } from "../../api/ranges.js" */
/** @import { Content } from "../../dom/element.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/**
 * @param {KeyValue} shown
 * @param {{ title?: string, explanation?: Content, blockers?: KeyValue[] }} options The blockers are the keys behind
 *   which a waiting client must still be waiting.
 */
export function confirmKeyDeletion(shown, { title = "Delete a key", explanation, blockers = [] } = {}) {
  const [name, range] = [printable(shown.key), keyRange(shown.key)];
  const entries = fitsUndo([shown]) ? [shown] : undefined;
  /** @type {{ current: KeyValue | undefined } | undefined} */
  let conflict;
  const run = async () => {
    const { applied, current, revision } = await deleteIfUnchanged(shown, blockers);
    if (applied) return { text: `Deleted ${name}.`, undo: undoOf(range, entries, revision) };
    conflict = { current };
    return undefined;
  };
  openDialog(() => {
    if (conflict?.current?.modRevision === shown.modRevision) {
      const why = " The queue has moved, so this client may hold the lock now.";
      return { title, body: notice("bad", h("strong", "Nothing was deleted."), why) };
    }
    if (conflict?.current) {
      const why = ` Someone else has written ${name} at revision ${conflict.current.modRevision}.`;
      return { title, body: notice("bad", h("strong", "Nothing was deleted."), why) };
    }
    if (conflict) return { title, body: notice("neutral", `${name} has already been deleted.`) };
    return {
      title,
      shows: range,
      body: [
        explanation,
        h("p", "This deletes ", h("strong", "1 key"), ": ", h("code", name)),
        !explanation && undoWarning(range, entries),
        h("p.footnote", `It is deleted only if it is still at revision ${shown.modRevision}.`),
      ],
      action: { label: "Delete 1 key", isDangerous: true, run },
    };
  });
}

/** @param {Bytes} prefix */
export function confirmPrefixDeletion(prefix) {
  const [name, range] = [printable(prefix), prefixRange(prefix)];
  /** @type {{ total: number, revision: bigint, entries: KeyValue[] | undefined } | Error | undefined} */
  let counted;
  let hasConflict = false;
  const recount = async () => {
    try {
      counted = { ...(await countKeys([range])), entries: await readIfUndoable(range, new AbortController().signal) };
    } catch (error) {
      counted = /** @type {Error} */ (error);
    }
    redraw();
    return undefined;
  };
  void recount();
  openDialog(() => {
    const title = "Delete a prefix";
    if (!counted) return { title, body: h("p.loading", "Counting the keys…") };
    if (counted instanceof Error) {
      const body = notice("bad", `The keys could not be counted: ${counted.message}.`);
      return { title, body, action: { label: "Count again", run: recount } };
    }
    const { total, revision, entries } = counted;
    const keys = count(total, "key");
    const run = async () => {
      const outcome = await deleteRangeIfUnchanged(range, revision);
      if (!outcome) {
        await recount();
        hasConflict = true;
        return undefined;
      }
      const { deleted, written } = outcome;
      // The response to an earlier attempt may have been lost, and with it the revision to undo.
      if (!written) return `The keys with the prefix ${name} have already been deleted.`;
      const text = `Deleted ${count(deleted, "key")} with the prefix ${name} at revision ${written}.`;
      return { text, undo: undoOf(range, entries, written) };
    };
    return {
      title,
      shows: range,
      body: [
        hasConflict &&
          notice(
            "bad",
            h("strong", "Nothing was deleted."),
            " Someone else has written below this prefix, so the keys were counted again.",
          ),
        h("p", "This deletes ", h("strong", keys), " with the prefix ", h("code", name)),
        undoWarning(range, entries),
        h("p.footnote", `They are deleted only if none was created or changed after revision ${revision}.`),
      ],
      action: { label: `Delete ${keys}`, isDangerous: true, isDisabled: total === 0, run },
    };
  });
}

/**
 * @param {Range} range
 * @param {KeyValue[] | undefined} entries Undefined if they are too much for an undo.
 */
function undoWarning(range, entries) {
  if (!entries) {
    const command = h("code", undoCommand(range, "REVISION"));
    return notice(
      "warning",
      `${UNDO_LIMIT} Only `,
      command,
      " can undo this deletion, except for leases, queues and jobs.",
    );
  }
  const leased = entries.filter(({ lease }) => lease !== 0n).length;
  const work = entries.filter(({ key, lease }) => lease === 0n && isWork(key)).length;
  return [
    leased > 0 && notice("warning", `An undo cannot restore the ${count(leased, "key")} with a lease.`),
    work > 0 && notice("warning", `An undo does not restore the ${count(work, "key")} of a queue or job.`),
  ];
}

/**
 * Undefined if an undo would restore nothing.
 * @param {Range} range
 * @param {KeyValue[] | undefined} entries
 * @param {bigint} revision
 */
function undoOf(range, entries, revision) {
  return entries?.some(({ key, lease }) => lease === 0n && !isWork(key))
    ? () => confirmUndo(range, revision)
    : undefined;
}
