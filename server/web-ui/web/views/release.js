// The dialog that takes a lock away from its holder.

import { h } from "../dom/element.js";
import { redraw } from "../dom/redraw.js";
import { duration } from "../formats/units.js";
import { DEFAULT_GRACE_TTLS, readTtl, takeAway } from "../model/handover.js";
import { openDialog } from "../widgets/dialog.js";
import { notice } from "../widgets/notice.js";

/** @import { KeyValue } from "../api/kv.js" */

/** @param {KeyValue} holder */
export function confirmRelease(holder) {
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
    const title = "Release a lock";
    if (ttlSecs === undefined) return { title, body: h("p.loading", "Reading the holder's lease…") };
    if (ttlSecs instanceof Error) {
      const body = notice("bad", `The holder's lease could not be read: ${ttlSecs.message}.`);
      return { title, body, action: { label: "Read again", run: () => read().then(() => undefined) } };
    }
    if (ttlSecs === 0) return { title, body: h("p", "The holder's lease has already expired or been revoked.") };
    return {
      title,
      body: [
        h(
          "p",
          "The holder is notified to stop. The next client acquires the lock when the holder releases it, or when the grace period expires.",
        ),
        h(
          "label.field",
          "Grace period in seconds",
          h("input", { value: typed, oninput, inputmode: "numeric", required: true }),
        ),
        Number(typed) < ttlSecs &&
          notice("warning", `A disconnected holder needs up to ${duration(ttlSecs)} to notice.`),
        h(
          "p.footnote",
          "Only Keystead's client libraries are notified. Other clients lose the lock when the grace period expires.",
        ),
      ],
      action: { label: "Notify the holder", isDangerous: true, isDisabled: !/^[1-9]\d{0,8}$/.test(typed), run },
    };
  });
}
