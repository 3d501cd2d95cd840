// The dialogs that write a key. A write applies only to the revision that the dialog shows. If the key has changed,
// the dialog shows the new value, and the user decides again.

import { keyRange } from "../../api/ranges.js";
import { h } from "../../dom/element.js";
import { href } from "../../dom/route.js";
import { fromPrintable, fromText, printable, toText } from "../../formats/bytes.js";
import { fromHex, toHex } from "../../formats/hex.js";
import { hasOnlyCrlf } from "../../formats/hidden.js";
import { parseJson, parseObject } from "../../formats/json.js";
import { Write } from "../../model/write.js";
import { differenceBlock } from "../../widgets/code.js";
import { openDialog } from "../../widgets/dialog.js";
import { notice } from "../../widgets/notice.js";
import { masked } from "../../widgets/secret.js";

/** @import { KeyValue } from "../../api/kv.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/** A value while it is being typed, as text or as hexadecimal digits. */
class Draft {
  /** @param {Bytes} value */
  constructor(value) {
    const text = editableText(value);
    this.isHex = text === undefined;
    /** A text field has only line feeds, so the line ends of Windows are put back. */
    this.isCrlf = hasOnlyCrlf(text ?? "");
    this.typed = text?.replaceAll("\r\n", "\n") ?? toHex(value);
  }

  /** Undefined while the digits are not whole bytes. */
  get value() {
    if (this.isHex) return fromHex(this.typed);
    return fromText(this.isCrlf ? this.typed.replace(/\r?\n/g, "\r\n") : this.typed);
  }

  /** The same value in the other notation, if it has one. */
  get converted() {
    const { value } = this;
    return value === undefined ? undefined : this.isHex ? editableText(value) : toHex(value);
  }

  convert() {
    const { converted } = this;
    if (converted === undefined) return;
    [this.typed, this.isHex, this.isCrlf] = [converted.replaceAll("\r\n", "\n"), !this.isHex, hasOnlyCrlf(converted)];
  }
}

/**
 * A text field would change mixed line ends, and hide other control characters.
 * @param {Bytes} value
 */
function editableText(value) {
  const text = toText(value);
  if (text === undefined) return undefined;
  const hidden = hasOnlyCrlf(text) ? /[^\P{Cc}\t\n\r]/u : /[^\P{Cc}\t\n]/u;
  return hidden.test(text) ? undefined : text;
}

/**
 * @param {Bytes} key For a new key, the beginning of its name.
 * @param {KeyValue | undefined} shown
 */
export function openEditor(key, shown) {
  let name = printable(key);
  let write = new Write(shown);
  const draft = new Draft(shown?.value ?? "");
  const wasJson = shown !== undefined && parseObject(shown.value) !== undefined;
  const rename = (/** @type {{ target: HTMLInputElement }} */ { target }) =>
    ([name, write] = [target.value, new Write(undefined)]);
  const run = async () => {
    const [target, { value }] = [fromPrintable(name), draft];
    if (value === undefined || !(await write.apply(target, value))) return undefined;
    if (!shown) location.hash = href("keys", { key: printable(target) });
    return `Saved ${name}.`;
  };
  /** The difference is computed once for each such object. */
  let proposed = { key, value: "" };
  const mounted = (/** @type {HTMLElement} */ input) =>
    /** @type {HTMLInputElement} */ (input).setSelectionRange(name.length, name.length);
  openDialog(() => {
    const { value } = draft;
    if (value !== undefined && value !== proposed.value) proposed = { key: fromPrintable(name), value };
    const literal = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
    return {
      title: shown ? `Edit ${name}` : "New key",
      shows: shown || write.base ? keyRange(fromPrintable(name)) : undefined,
      hasDraft: value !== (shown?.value ?? "") || name !== printable(key),
      body: [
        !shown &&
          h(
            "label.field",
            "Key",
            h("input.name", { value: name, oninput: rename, required: true, mounted, ...literal }),
          ),
        (shown && masked([shown])) ?? valueField(draft, literal),
        value === undefined && notice("warning", "Each byte needs two hexadecimal digits."),
        wasJson &&
          !draft.isHex &&
          parseJson(draft.typed) === undefined &&
          notice("warning", "The value was JSON, and this is not."),
        warnings(write),
        write.hasConflict
          ? value !== undefined && [
              h("p", "Saving now would change their value like this:"),
              differenceBlock(write.base, proposed),
            ]
          : h("p.footnote", condition(shown)),
      ],
      action: { ...actionOf(write, shown ? "Save" : "Create"), isDisabled: value === undefined, run },
    };
  });
}

/**
 * @param {Draft} draft
 * @param {object} attributes
 */
function valueField(draft, attributes) {
  const oninput = (/** @type {{ target: HTMLTextAreaElement }} */ { target }) => (draft.typed = target.value);
  const onkeydown = (/** @type {KeyboardEvent & { target: HTMLTextAreaElement }} */ event) => {
    if (event.key === "Enter" && !event.repeat && (event.ctrlKey || event.metaKey)) event.target.form?.requestSubmit();
  };
  const disabled = draft.isHex && draft.converted === undefined;
  return [
    h(
      "label.field",
      h("span", "Value"),
      h("textarea", { value: draft.typed, oninput, onkeydown, rows: 10, ...attributes }),
    ),
    h(
      "label",
      h("input", { type: "checkbox", checked: draft.isHex, disabled, onchange: () => draft.convert() }),
      "Edit as hex",
    ),
    draft.isCrlf && h("p.footnote", "The lines end with CRLF, and are saved that way."),
    disabled &&
      draft.value !== undefined &&
      h(
        "p.footnote",
        "As text, the value would change: it has control characters or mixed line ends, or is not UTF-8.",
      ),
  ];
}

/**
 * @param {KeyValue} earlier
 * @param {KeyValue | undefined} shown
 */
export function confirmRestore(earlier, shown) {
  const write = new Write(shown, (shown ?? earlier).lease);
  const { key, value, modRevision } = earlier;
  const after = { key, value };
  const run = async () =>
    (await write.apply(key, value)) ? `Restored the value of revision ${modRevision}.` : undefined;
  openDialog(() => ({
    title: `Restore revision ${modRevision} of ${printable(key)}`,
    shows: keyRange(key),
    body: [
      warnings(write),
      h("p", "The earlier value is written as a new version:"),
      differenceBlock(write.base, after),
      h("p.footnote", condition(write.base)),
    ],
    action: { ...actionOf(write, "Restore"), run },
  }));
}

/** @param {KeyValue | undefined} base */
function condition(base) {
  if (!base) return "It is written only if the key does not exist.";
  return `It is written only if the key is still at revision ${base.modRevision}.${base.lease ? " The key keeps its lease." : ""}`;
}

/**
 * @param {Write} write
 * @param {string} usual
 */
function actionOf({ hasConflict, base }, usual) {
  if (!hasConflict) return { label: usual };
  const label = base ? `Overwrite revision ${base.modRevision}` : "Create it again";
  return { label, isDangerous: true, needsButton: true };
}

/** @param {Write} write */
function warnings({ hasConflict, base, leaseWarning }) {
  const what = base ? `has written this key at revision ${base.modRevision}` : "has deleted this key";
  return [
    hasConflict && notice("bad", h("strong", "Not saved."), ` Someone else ${what}.`),
    leaseWarning && notice("warning", leaseWarning),
  ];
}
