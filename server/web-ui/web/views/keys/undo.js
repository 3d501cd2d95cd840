// The dialog that reverts a revision. It previews the effect on each key, and does nothing if one changes meanwhile.

import { failedAs } from "../../api/gateway.js";
import { writeAllIfUnchanged } from "../../api/kv.js";
import { prefixRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { redraw } from "../../dom/redraw.js";
import { printable, sharedLength, shellWord } from "../../formats/bytes.js";
import { count, size } from "../../formats/units.js";
import { fitsUndo, MAX_BYTES, MAX_KEYS, planUndo } from "../../model/undo.js";
import { openDialog } from "../../widgets/dialog.js";
import { badge, notice } from "../../widgets/notice.js";
import { table } from "../../widgets/table.js";

/** @import { Range } from "../../api/ranges.js" */
/** @import { Content } from "../../dom/element.js" */
/** @import { Step } from "../../model/undo.js" */

export const UNDO_LIMIT = `The web UI can undo at most ${MAX_KEYS} keys and ${size(MAX_BYTES)}.`;

/** @type {Record<Step["action"], (step: Step) => Content>} */
const EFFECTS = {
  create: () => badge("good", "Returns"),
  update: () => badge("good", "Gets its earlier value"),
  delete: () => badge("bad", "Is deleted"),
  later: () => badge("warning", "Stays: changed later"),
  leased: ({ lease }) => badge("neutral", lease ? "Stays: belongs to a lease" : "Stays: its earlier value had a lease"),
  work: () => badge("neutral", "Stays: belongs to a queue or job"),
};

/**
 * @param {Range} range The only keys that are changed.
 * @param {bigint} revision
 */
export function confirmUndo(range, revision) {
  const title = `Undo revision ${revision}`;
  /** @type {{ steps: Step[] | undefined } | Error | undefined} */
  let plan;
  let hasConflict = false;
  const replan = async () => {
    plan = await planUndo(range, revision, new AbortController().signal).then(
      (steps) => ({ steps }),
      (/** @type {unknown} */ error) => /** @type {Error} */ (error),
    );
    redraw();
    return undefined;
  };
  void replan();
  openDialog(() => {
    if (!plan) return { title, body: h("p.loading", "Reading the history…") };
    if (failedAs(plan, "compacted")) {
      const command = h("code", `${undoCommand(range, revision)} --backup URL`);
      return {
        title,
        body: notice("warning", "The earlier state is compacted. ", command, " reads it from a backup."),
      };
    }
    if (plan instanceof Error) {
      const body = notice("bad", `The history could not be read: ${plan.message}.`);
      return { title, body, action: { label: "Read again", run: replan } };
    }
    const { steps } = plan;
    const writes = steps?.filter(({ action }) => !["later", "leased", "work"].includes(action)) ?? [];
    if (!steps || !fitsUndo(writes)) {
      return { title, body: h("p", UNDO_LIMIT, " ", h("code", undoCommand(range, revision)), " has no such limit.") };
    }
    if (steps.length === 0) return { title, body: h("p", "The keys are as they were before this revision.") };
    const keys = count(writes.length, "key");
    const run = async () => {
      if (await writeAllIfUnchanged(writes)) return `Reverted revision ${revision} for ${keys}.`;
      hasConflict = true;
      return replan();
    };
    return {
      title,
      shows: range,
      body: [
        hasConflict &&
          notice("bad", h("strong", "Nothing was changed."), " A key was written meanwhile, so all were read again."),
        table("Keys of the revision", steps, ({ key }) => key, [
          { title: "Key", cell: ({ key }) => h("span.name", printable(key)) },
          { title: "Effect", cell: (step) => EFFECTS[step.action](step) },
        ]),
      ],
      action: { label: `Undo for ${keys}`, isDisabled: writes.length === 0, run },
    };
  });
}

/**
 * The command that undoes a revision for a range. It takes only a prefix, so for any other range it would reach further
 * keys, and is a dry run.
 * @param {Range} range
 * @param {bigint | "REVISION"} revision
 */
export function undoCommand({ start, end }, revision) {
  const isPrefix = prefixRange(start).end === end;
  const prefix = isPrefix ? start : start.slice(0, sharedLength(start, end));
  const within = prefix && `--within${prefix.startsWith("-") ? "=" : " "}${shellWord(prefix)}`;
  const options = [within, prefix && !prefix.endsWith("/") && "--raw-prefix", !isPrefix && "--dry-run"];
  return [`keystead undo ${revision}`, ...options].filter(Boolean).join(" ");
}
