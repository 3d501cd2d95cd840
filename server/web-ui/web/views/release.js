// The dialogs that take a lock away from its holder, or a place in its queue from a waiting client.

import { keyRange } from "../api/ranges.js";
import { h } from "../dom/element.js";
import { redraw } from "../dom/redraw.js";
import { printable } from "../formats/bytes.js";
import { duration } from "../formats/units.js";
import { DEFAULT_GRACE_TTLS, readTtl, takeAway } from "../model/handover.js";
import { openDialog } from "../widgets/dialog.js";
import { contenderName } from "../widgets/links.js";
import { notice } from "../widgets/notice.js";
import { facts } from "../widgets/table.js";
import { confirmKeyDeletion } from "./keys/deletion.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Contender } from "../model/locks.js" */

/** @param {Contender} contender */
export function confirmRelease(contender) {
  const holder = contender.entry;
  /** @type {number | Error | undefined} */
  let ttlSecs;
  let typed = "";
  const read = async () => {
    ttlSecs = await readTtl(holder).catch((/** @type {unknown} */ error) => /** @type {Error} */ (error));
    if (typeof ttlSecs === "number") typed = `${DEFAULT_GRACE_TTLS * ttlSecs}`;
    redraw();
  };
  const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => (typed = target.value);
  const run = async () => {
    const secs = await takeAway(holder, Number(typed));
    return secs === undefined
      ? "The holder has already released the lock."
      : `The holder has ${duration(secs)} to release the lock.`;
  };
  void read();
  openDialog(() => {
    const title = `Release the lock ${printable(contender.name)}`;
    if (ttlSecs === undefined) return { title, body: h("p.loading", "Reading the holder's lease…") };
    if (ttlSecs instanceof Error) {
      const body = notice("bad", `The holder's lease could not be read: ${ttlSecs.message}.`);
      return { title, body, action: { label: "Read again", run: () => read().then(() => undefined) } };
    }
    if (ttlSecs === 0) return { title, body: h("p", "The holder's lease has already expired or been revoked.") };
    const isValid = /^[1-9]\d{0,8}$/.test(typed);
    return {
      title,
      shows: keyRange(holder.key),
      body: [
        identity(contender, "Holder"),
        h(
          "p",
          "The holder is notified to stop. The next client acquires the lock when the holder releases it, or when the grace period expires.",
        ),
        h(
          "label.field",
          "Grace period in seconds",
          h("input", { value: typed, oninput, inputmode: "numeric", required: true }),
        ),
        !isValid && notice("warning", "Enter a whole number of seconds without a unit, such as 20."),
        isValid &&
          Number(typed) < ttlSecs &&
          notice("warning", `A disconnected holder needs up to ${duration(ttlSecs)} to notice.`),
        h(
          "p.footnote",
          "Only Keystead's client libraries are notified. Other clients lose the lock when the grace period expires.",
        ),
      ],
      action: { label: "Notify the holder", isDangerous: true, isDisabled: !isValid, run },
    };
  });
}

/**
 * @param {Contender} contender
 * @param {KeyValue[]} blockers None for a holder.
 */
export function confirmRemoval(contender, blockers) {
  const [role, effect] =
    blockers.length > 0
      ? ["Waiting client", "The client loses its place in the queue."]
      : ["Holder", "The next client gets its turn at once, although the holder may still be working."];
  confirmKeyDeletion(contender.entry, {
    title: `Remove a client from the lock ${printable(contender.name)}`,
    explanation: [identity(contender, role), notice("warning", effect)],
    blockers,
  });
}

/**
 * @param {Contender} contender
 * @param {string} role
 */
function identity(contender, role) {
  return facts([
    [role, contenderName(contender)],
    ["Fencing token", `${contender.entry.createRevision}`],
  ]);
}
