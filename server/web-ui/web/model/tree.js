// The keys as a tree, whose directories are the prefixes that end with a slash. Listing a directory jumps over each subdirectory,
// so its cost depends on the children that are shown and not on the keys below them.

import { countKeys } from "../api/kv.js";
import { Pager } from "../api/pager.js";
import { END, prefixRange, within } from "../api/ranges.js";
import { watch } from "../api/watch.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Range } from "../api/ranges.js" */
/** @import { Source } from "../dom/live.js" */
/** @import { Bytes } from "../formats/bytes.js" */
/** @typedef {{ path: Bytes, isDirectory: boolean, keys?: number }} Child */
/** @typedef {{ children: Child[], rest: "none" | "loading" | "more", revision: bigint }} Directory */

/** The keys of a page: few while each page ends inside the subdirectory in which it began, and otherwise many. */
const PAGE_KEYS = { few: 8, many: 256 };

/** A key may have any number of slashes. Only this many lead to it as directories. */
const MAX_LEVELS = 24;

/**
 * The child of a directory that is or contains `key`. A leading slash belongs to the first name, as in `/registry/`.
 * @param {Bytes} prefix
 * @param {Bytes} key
 * @returns {Child}
 */
export function childOf(prefix, key) {
  const slash = key.indexOf("/", Math.max(1, prefix.length));
  return slash < 0 ? { path: key, isDirectory: false } : { path: key.slice(0, slash + 1), isDirectory: true };
}

/**
 * The directories on the way to a key or a prefix, from the top.
 * @param {Bytes} path
 */
export function directoriesOf(path) {
  const directories = [];
  let child = childOf("", path);
  while (child.isDirectory && directories.length < MAX_LEVELS) {
    directories.push(child.path);
    child = childOf(child.path, path);
  }
  return directories;
}

/**
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {Bytes} from The path of the first child to list, or empty.
 * @param {() => number} wanted How many children to list.
 * @returns {Source<Directory>}
 */
export function directorySource(readable, prefix, from, wanted) {
  const ranges = within(within(readable, prefixRange(prefix)), { start: from, end: END });
  return {
    async load({ signal, previous, publish }) {
      const most = wanted();
      const pager = new Pager(ranges, "keys");
      /** @type {Child[]} */
      const found = [];
      let pageKeys = PAGE_KEYS.many;
      while (!pager.done && found.length <= most) {
        const before = found.length;
        for (const { key } of await pager.next(signal, pageKeys)) {
          const child = childOf(prefix, key);
          if (child.path !== found.at(-1)?.path) found.push(child);
        }
        const last = found.at(-1);
        if (last?.isDirectory) pager.skip(last.path);
        pageKeys = found.length - before > 1 ? PAGE_KEYS.many : PAGE_KEYS.few;
        if (!previous) publish({ children: found.slice(0, most), rest: "loading", revision: pager.revision });
      }
      const children = await withCounts(readable, found.slice(0, most), signal);
      return { children, rest: found.length > most ? "more" : "none", revision: pager.revision };
    },
    outdated: ({ revision }, { signal }) => watch(ranges, revision, signal, createsOrDeletes),
  };
}

/**
 * @param {Range[]} readable
 * @param {Child[]} children
 * @param {AbortSignal} signal
 */
async function withCounts(readable, children, signal) {
  const parts = children.map(({ path, isDirectory }) => (isDirectory ? within(readable, prefixRange(path)) : []));
  const { counts } = await countKeys(parts.flat(), signal);
  return children.map((child, index) => {
    const own = counts.splice(0, parts[index]?.length ?? 0);
    return child.isDirectory ? { ...child, keys: own.reduce((sum, count) => sum + count, 0) } : child;
  });
}

/**
 * The number of keys with a prefix.
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @returns {Source<{ total: number, revision: bigint }>}
 */
export function countSource(readable, prefix) {
  const ranges = within(readable, prefixRange(prefix));
  return {
    load: ({ signal }) => countKeys(ranges, signal),
    outdated: ({ revision }, { signal }) => watch(ranges, revision, signal, createsOrDeletes),
  };
}

/** @param {KeyValue[]} changes */
function createsOrDeletes(changes) {
  return changes.some(({ version }) => version <= 1n);
}
