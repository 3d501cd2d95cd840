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
    return secs === undefined ? "The holder has let go already." : `The holder has ${duration(secs)} to let go.`;
  };
  void read();
  openDialog(() => {
    const title = "Release a lock";
    if (ttlSecs === undefined) return { title, body: h("p.loading", "Reading the holder's lease…") };
    if (ttlSecs instanceof Error) {
      const body = notice("bad", `The holder's lease could not be read: ${ttlSecs.message}.`);
      return { title, body, action: { label: "Read again", run: () => read().then(() => undefined) } };
    }
    if (ttlSecs === 0) return { title, body: h("p", "The holder's lease has ended already.") };
    return {
      title,
      body: [
        h("p", "The holder is told to stop. The next client starts when it has let go, or when its time is up."),
        h(
          "label.field",
          "Seconds to let go",
          h("input", { value: typed, oninput, inputmode: "numeric", required: true }),
        ),
        Number(typed) < ttlSecs &&
          notice("warning", `A holder that is cut off needs up to ${duration(ttlSecs)} to notice.`),
        h("p.footnote", "Other libraries than Keystead's are not told. They lose the lock when the time is up."),
      ],
      action: { label: "Tell the holder", isDangerous: true, isDisabled: !/^[1-9]\d{0,8}$/.test(typed), run },
    };
  });
}
