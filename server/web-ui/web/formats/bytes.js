// Keys and values are bytes. The web UI holds them as strings with one character for each byte, as `atob` returns them,
// so that `<` orders keys as the server does. This file converts between them and text.

/** @typedef {string} Bytes */

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/** Characters that are invisible, that reorder the text around them, or that pass for a plain space. */
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Default_Ignorable_Code_Point}\u2800]|[^\P{Z} \u3000]/u;

/** Emoji, and words in some scripts, are written with such characters. */
const IN_EMOJI = /(?<=\p{Extended_Pictographic}\p{Emoji_Modifier}?\ufe0f?)\u200d|(?<=\p{Extended_Pictographic})\ufe0f/u;
const IN_WORD = /(?<=[\p{Script=Arabic}\p{Script=Devanagari}])(?:\u200c|\u200d)/u;

/** One character that the eye misses. */
export const UNSEEN = new RegExp(`(?!${IN_EMOJI.source}|${IN_WORD.source})(?:${INVISIBLE.source})`, "u");

/** In a name, a space also hides at either end of a part, and beside another one. */
const UNSEEN_IN_NAME = new RegExp(`${UNSEEN.source}|(?<=^|[/ ]) | (?=$|[/ ])`, "gu");

/** @param {Bytes} bytes */
export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let index = 0; index < bytes.length; index++) array[index] = bytes.charCodeAt(index);
  return array;
}

/**
 * @param {string} text
 * @returns {Bytes}
 */
export function fromText(text) {
  if (!/\P{ASCII}/u.test(text)) return text;
  return Array.from(encoder.encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/**
 * Decodes UTF-8. Returns undefined for other bytes.
 * @param {Bytes} bytes
 */
export function toText(bytes) {
  if (!/[\x80-\xff]/.test(bytes)) return bytes;
  try {
    return decoder.decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

/**
 * Writes bytes as one line of text, with `\xNN` for what cannot be shown. Different keys never get the same text.
 * @param {Bytes} bytes
 */
export function printable(bytes) {
  const unambiguous = bytes.replace(/\\(?=x[0-9a-f]{2})/g, escaped);
  const text = toText(unambiguous) ?? unambiguous.replace(/[\x80-\xff]/g, escaped);
  return text.replace(UNSEEN_IN_NAME, (character) => escaped(fromText(character)));
}

/**
 * The inverse of `printable`.
 * @param {string} text
 * @returns {Bytes}
 */
export function fromPrintable(text) {
  return fromText(text).replace(/\\x[0-9a-f]{2}/g, (escape) => String.fromCharCode(parseInt(escape.slice(2), 16)));
}

/**
 * Writes bytes as one argument for bash or zsh.
 * @param {Bytes} bytes
 */
export function shellWord(bytes) {
  if (/^[\w@%+:,./-]+$/.test(bytes)) return bytes;
  const text = printable(bytes);
  return /\\x|'/.test(text) ? `$'${bytes.replace(/[^\w./-]/g, escaped)}'` : `'${text}'`;
}

/** @param {Bytes} bytes */
export function escaped(bytes) {
  return Array.from(bytes, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`).join("");
}

/**
 * The length of the beginning that two strings have in common.
 * @param {string} a
 * @param {string} b
 */
export function sharedLength(a, b) {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}
