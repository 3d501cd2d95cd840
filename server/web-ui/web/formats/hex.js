// Bytes as hexadecimal digits, for reading and for editing.

/** @import { Bytes } from "./bytes.js" */

const BYTES_PER_LINE = 16;

/**
 * Pairs of digits, in lines.
 * @param {Bytes} bytes
 */
export function toHex(bytes) {
  return rows(bytes).map(digits).join("\n");
}

/**
 * Reads pairs of digits and ignores white space. Returns undefined for any other text.
 * @param {string} text
 * @returns {Bytes | undefined}
 */
export function fromHex(text) {
  const compact = text.replace(/\s/g, "");
  if (compact.length % 2 !== 0 || /[^0-9a-f]/i.test(compact)) return undefined;
  return compact.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)));
}

/**
 * Lines with the offset, the digits and the ASCII characters.
 * @param {Bytes} bytes
 */
export function hexDump(bytes) {
  const lines = rows(bytes).map((row, index) => {
    const offset = (index * BYTES_PER_LINE).toString(16).padStart(6, "0");
    return `${offset}  ${digits(row).padEnd(BYTES_PER_LINE * 3)} ${row.replace(/[^ -~]/g, ".")}`;
  });
  return lines.join("\n");
}

/** @param {Bytes} bytes */
function rows(bytes) {
  const length = Math.ceil(bytes.length / BYTES_PER_LINE);
  return Array.from({ length }, (_, row) => bytes.slice(row * BYTES_PER_LINE, (row + 1) * BYTES_PER_LINE));
}

/** @param {Bytes} row */
function digits(row) {
  return Array.from(row, (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}
