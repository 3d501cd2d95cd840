// Numbers, sizes, times and ids as people read them.

const grouped = new Intl.NumberFormat("en");
const rounded = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const halfToEven = new Intl.NumberFormat("en", {
  maximumFractionDigits: 0,
  roundingMode: "halfEven",
  useGrouping: false,
});
const conjunction = new Intl.ListFormat("en-GB");

/**
 * As in "m1, m2 and m3".
 * @param {Iterable<string>} items
 */
export function list(items) {
  return conjunction.format(items);
}

/** @param {number | bigint} value */
export function number(value) {
  return grouped.format(value);
}

/**
 * As in "1 key" and "2,000 keys".
 * @param {number} amount
 * @param {string} noun
 */
export function count(amount, noun, plural = `${noun}s`) {
  return `${number(amount)} ${amount === 1 ? noun : plural}`;
}

/**
 * In decimal units, as `keystead status` prints it.
 * @param {number} bytes
 */
export function size(bytes) {
  if (bytes < 1000) return `${bytes} B`;
  const units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
  const power = Math.floor(Math.log10(bytes) / 3);
  const value = Math.round((bytes / 1000 ** power) * 10) / 10;
  return `${value < 10 ? value.toFixed(1) : halfToEven.format(value)} ${units[power]}`;
}

/** @param {number} share From 0 to 1. */
export function percent(share) {
  return share > 0 && share < 0.01 ? "<1%" : `${Math.round(share * 100)}%`;
}

/** @param {number} perSecond */
export function rate(perSecond) {
  return `${rounded.format(perSecond < 10 ? Math.round(perSecond * 10) / 10 : perSecond)}/s`;
}

/** @param {number} seconds */
export function latency(seconds) {
  if (seconds >= 60) return duration(seconds);
  return seconds < 1 ? `${rounded.format(seconds * 1000)} ms` : `${rounded.format(seconds)} s`;
}

/**
 * The two largest units, as in "3 h 20 min".
 * @param {number} seconds
 */
export function duration(seconds) {
  const whole = Math.max(0, Math.round(seconds));
  /** @type {[number, string][]} */
  const parts = [
    [Math.floor(whole / 86400), "d"],
    [Math.floor(whole / 3600) % 24, "h"],
    [Math.floor(whole / 60) % 60, "min"],
    [whole % 60, "s"],
  ];
  const first = parts.findIndex(([amount]) => amount > 0);
  if (first < 0) return "0 s";
  const shown = parts.slice(first, first + 2).filter(([amount]) => amount > 0);
  return shown.map(([amount, unit]) => `${number(amount)} ${unit}`).join(" ");
}

/**
 * The id of a member as the command line prints it, or of a lease as a lock's key has it.
 * @param {bigint} id
 */
export function hexId(id) {
  return BigInt.asUintN(64, id).toString(16);
}

/**
 * The id of a lease, as the command line prints it.
 * @param {bigint} id
 */
export function leaseId(id) {
  return hexId(id).padStart(16, "0");
}
