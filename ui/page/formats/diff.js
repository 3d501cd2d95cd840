// Compares two texts line by line.

/** @typedef {{ change: "same" | "added" | "removed" | "skipped", text: string }} DiffLine */

/** The unchanged lines that are kept before and after a change. */
const CONTEXT_LINES = 3;

/** The largest table of the comparison: 8 MB. Beyond it, all lines between the first and the last change differ. */
const MAX_CELLS = 4_000_000;

/**
 * The changed lines with their context. One line that is `skipped` stands for each run of other lines.
 * @param {string} before
 * @param {string} after
 * @returns {DiffLine[]}
 */
export function diff(before, after) {
  const [old, fresh] = [split(before), split(after)];
  const shorter = Math.min(old.length, fresh.length);
  let head = 0;
  while (head < shorter && old[head] === fresh[head]) head++;
  let tail = 0;
  while (head + tail < shorter && old.at(-1 - tail) === fresh.at(-1 - tail)) tail++;
  return withContext([
    ...marked("same", old.slice(0, head)),
    ...align(old.slice(head, old.length - tail), fresh.slice(head, fresh.length - tail)),
    ...marked("same", old.slice(old.length - tail)),
  ]);
}

/** @param {string} text */
function split(text) {
  return text === "" ? [] : text.split("\n");
}

/**
 * @param {DiffLine["change"]} change
 * @param {string[]} lines
 * @returns {DiffLine[]}
 */
function marked(change, lines) {
  return lines.map((text) => ({ change, text }));
}

/**
 * Keeps the longest common subsequence.
 * @param {string[]} old
 * @param {string[]} fresh
 */
function align(old, fresh) {
  const width = fresh.length + 1;
  if (old.length * width > MAX_CELLS) return [...marked("removed", old), ...marked("added", fresh)];
  const table = new Uint16Array((old.length + 1) * width);
  const common = (/** @type {number} */ i, /** @type {number} */ j) => table[i * width + j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = fresh.length - 1; j >= 0; j--) {
      table[i * width + j] =
        old[i] === fresh[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  /** @type {DiffLine[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < old.length && j < fresh.length) {
    const [removed = "", added = ""] = [old[i], fresh[j]];
    const change = removed === added ? "same" : common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    lines.push({ change, text: change === "added" ? added : removed });
    if (change !== "added") i++;
    if (change !== "removed") j++;
  }
  return [...lines, ...marked("removed", old.slice(i)), ...marked("added", fresh.slice(j))];
}

/** @param {DiffLine[]} lines */
function withContext(lines) {
  /** @type {DiffLine[]} */
  const kept = [];
  for (const [index, line] of lines.entries()) {
    const around = lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
    if (around.some(({ change }) => change !== "same")) kept.push(line);
    else if (kept.at(-1)?.change !== "skipped") kept.push({ change: "skipped", text: "" });
  }
  return kept;
}
