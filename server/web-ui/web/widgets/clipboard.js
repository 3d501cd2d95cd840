// Hands text and values to the user's other programs.

import { toArray } from "../formats/bytes.js";
import { announce } from "./notice.js";

/** @import { Bytes } from "../formats/bytes.js" */

/**
 * @param {string} text
 * @param {string} confirmation
 */
export function copy(text, confirmation) {
  // `navigator.clipboard` exists only with TLS or on localhost.
  const fill = (/** @type {ClipboardEvent} */ event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", fill);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill);
  announce(isCopied ? confirmation : "The browser does not allow copying.");
}

/**
 * @param {Bytes} value
 * @param {string} fileName
 */
export function download(value, fileName) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([toArray(value)], { type: "application/octet-stream" }));
  link.download = fileName;
  link.click();
  URL.revokeObjectURL(link.href);
}
