// Splits a protobuf message into its fields, without a schema.

/** @import { Bytes } from "./bytes.js" */
/** @typedef {{ number: number, value: bigint | Bytes }} Field */

const VARINT = 0n;
const FIXED_64 = 1n;
const LENGTH_DELIMITED = 2n;
const FIXED_32 = 5n;

/**
 * Returns undefined if the bytes are not a message.
 * @param {Bytes} message
 * @returns {Field[] | undefined}
 */
export function readFields(message) {
  let position = 0;

  const varint = () => {
    let value = 0n;
    for (let shift = 0n; shift < 70n && position < message.length; shift += 7n) {
      const byte = message.charCodeAt(position++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asIntN(64, value);
    }
    return undefined;
  };

  const take = (/** @type {bigint | undefined} */ length) => {
    if (length === undefined || length < 0 || length > message.length - position) return undefined;
    position += Number(length);
    return message.slice(position - Number(length), position);
  };

  const payload = (/** @type {bigint} */ wireType) => {
    if (wireType === VARINT) return varint();
    if (wireType === LENGTH_DELIMITED) return take(varint());
    if (wireType === FIXED_64) return take(8n);
    return wireType === FIXED_32 ? take(4n) : undefined;
  };

  const fields = [];
  while (position < message.length) {
    const tag = varint() ?? 0n;
    const value = tag >= 8n ? payload(tag & 7n) : undefined;
    if (value === undefined) return undefined;
    fields.push({ number: Number(tag >> 3n), value });
  }
  return fields;
}
