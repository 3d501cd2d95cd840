// The tree of keys. Each open directory is loaded and watched by itself. The arrow keys work as in a file manager.

import { h } from "../../dom/element.js";
import { follow } from "../../dom/live.js";
import { redraw } from "../../dom/redraw.js";
import { printable } from "../../formats/bytes.js";
import { count, number } from "../../formats/units.js";
import { childOf, directorySource, directoriesOf } from "../../model/tree.js";
import { icon } from "../../widgets/icon.js";
import { childHref } from "../../widgets/links.js";
import { loaded } from "../../widgets/notice.js";

/** @import { Range } from "../../api/ranges.js" */
/** @import { Content } from "../../dom/element.js" */
/** @import { Bytes } from "../../formats/bytes.js" */
/** @import { Child, Directory } from "../../model/tree.js" */
/**
 * The children that a directory shows.
 * @typedef {object} Page
 * @property {Bytes} from The path of the first one, or empty.
 * @property {number} length
 * @property {Bytes} [revealed] The last selection that it was checked to include.
 */

/** A directory shows this many more children at a time. After the most, it begins a new page. */
const CHILDREN = { step: 100, most: 2000 };

/** Opening more directories closes the one that was opened first, which bounds the watches and the rows. */
const MAX_OPEN_DIRECTORIES = 32;

/**
 * The open directories.
 * @type {Map<Bytes, Page>}
 */
const opened = new Map();
const top = firstPage();

/**
 * The selection whose directories were last opened.
 * @type {Bytes | undefined}
 */
let revealed;

/**
 * @param {Range[]} readable
 * @param {Child} selected
 */
export function tree(readable, selected) {
  if (revealed !== selected.path) directoriesOf(selected.path).forEach(open);
  revealed = selected.path;
  return h(
    "div.tree",
    { role: "tree", "aria-label": "Keys", tabindex: 0, onkeydown, onfocus },
    rows(readable, "", 1, selected),
  );
}

/** @returns {Page} */
function firstPage() {
  return { from: "", length: CHILDREN.step };
}

/** @param {Bytes} directory */
function open(directory) {
  const page = opened.get(directory) ?? firstPage();
  opened.delete(directory);
  opened.set(directory, page);
  for (const oldest of [...opened.keys()].slice(0, -MAX_OPEN_DIRECTORIES)) opened.delete(oldest);
}

/**
 * @param {Range[]} readable
 * @param {Bytes} prefix
 * @param {number} level
 * @param {Child} selected
 * @returns {Content}
 */
function rows(readable, prefix, level, selected) {
  const page = opened.get(prefix) ?? top;
  const source = directorySource(readable, prefix, page.from, () => page.length);
  const live = follow(JSON.stringify(["directory", prefix, page.from]), source);
  const place = { role: "treeitem", "aria-level": level, "--level": level, tabindex: -1 };
  const beginAt = (/** @type {Bytes} */ from) => {
    Object.assign(page, firstPage(), { from });
    redraw();
  };
  return loaded(live, (directory) => {
    const { children, rest } = directory;
    if (page.revealed !== selected.path && rest !== "loading") {
      page.revealed = selected.path;
      const { path } = childOf(prefix, selected.path);
      if (path !== prefix && path.startsWith(prefix) && !isOnPage(path, page, directory)) beginAt(path);
    }
    const showMore = () => {
      if (page.length >= CHILDREN.most) return beginAt(children.at(-1)?.path ?? "");
      page.length += CHILDREN.step;
      live.start();
    };
    const first = { ...place, key: `first ${prefix}`, onclick: () => beginAt(""), mounted: scrollTo };
    return [
      page.from && h("button.row.more", first, "Show from the first key"),
      children.map((child) => [
        row(child, prefix, place, selected),
        child.isDirectory && opened.has(child.path) && rows(readable, child.path, level + 1, selected),
      ]),
      rest === "loading" && h("p.loading", "Loading…"),
      rest === "none" && children.length === 0 && h("p.footnote", page.from ? "No later keys" : "No keys"),
      rest === "more" && h("button.row.more", { ...place, key: `more ${prefix}`, onclick: showMore }, "Show more"),
    ];
  });
}

/**
 * @param {Bytes} path
 * @param {Page} page
 * @param {Directory} directory
 */
function isOnPage(path, { from }, { children, rest }) {
  return path >= from && (rest === "none" || path <= (children.at(-1)?.path ?? ""));
}

/**
 * @param {Child} child
 * @param {Bytes} prefix
 * @param {object} place
 * @param {Child} selected
 */
function row(child, prefix, place, selected) {
  const { path, isDirectory, keys } = child;
  const isSelected = path === selected.path && isDirectory === selected.isDirectory;
  const isOpen = opened.has(path);
  const toggle = () => (isOpen ? opened.delete(path) : open(path));
  const ontwist = (/** @type {Event} */ event) => {
    event.preventDefault();
    event.stopPropagation();
    toggle();
  };
  const name = printable(path.slice(prefix.length) || path);
  return h(
    "a.row",
    {
      ...place,
      key: `${isDirectory} ${path}`,
      href: childHref(child),
      title: printable(path),
      "aria-label": name,
      "aria-description": keys !== undefined && count(keys, "key"),
      "aria-selected": String(isSelected),
      "aria-expanded": isDirectory && String(isOpen),
      onclick: isDirectory && isSelected && toggle,
      mounted: (element) => isSelected && scrollTo(element),
    },
    h("span.twisty", { onclick: isDirectory && ontwist }, isDirectory && icon("chevron")),
    icon(isDirectory ? "directory" : "file"),
    h("span.label", name),
    keys !== undefined && h("span.amount", number(keys)),
  );
}

/**
 * Scrolls the tree and not the page.
 * @param {HTMLElement} item
 */
function scrollTo(item) {
  const box = item.parentElement;
  if (!box || (item.offsetTop >= box.scrollTop && item.offsetTop <= box.scrollTop + box.clientHeight)) return;
  box.scrollTop = item.offsetTop - box.clientHeight / 2;
}

/**
 * The tree is one stop of the tab key, and hands the focus on to a row.
 * @param {FocusEvent & { target: HTMLElement }} event
 */
function onfocus({ target, relatedTarget }) {
  if (!target.matches(":focus-visible") || (relatedTarget instanceof Node && target.contains(relatedTarget))) return;
  const items = itemsOf(target);
  (items.find((item) => item.getAttribute("aria-selected") === "true") ?? items[0])?.focus();
}

/** @param {KeyboardEvent & { target: HTMLElement, currentTarget: HTMLElement }} event */
function onkeydown(event) {
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  const { target, key } = event;
  // From here the browser moves on to what is before the tree.
  if (key === "Tab" && event.shiftKey) event.currentTarget.focus();
  const items = itemsOf(event.currentTarget);
  const index = items.indexOf(target);
  const expanded = target.getAttribute("aria-expanded");
  const levelOf = (/** @type {HTMLElement} */ item) => Number(item.getAttribute("aria-level"));
  if ((key === "ArrowRight" && expanded === "false") || (key === "ArrowLeft" && expanded === "true")) {
    target.querySelector("span")?.click();
  } else if (key === "ArrowDown" || (key === "ArrowRight" && expanded)) items[index + 1]?.focus();
  else if (key === "ArrowUp") items[index - 1]?.focus();
  else if (key === "ArrowLeft")
    items
      .slice(0, index)
      .findLast((item) => levelOf(item) < levelOf(target))
      ?.focus();
  else if (key === "Home" || key === "End") items.at(key === "Home" ? 0 : -1)?.focus();
  else return;
  event.preventDefault();
}

/** @param {HTMLElement} box */
function itemsOf(box) {
  return Array.from(box.querySelectorAll("[role=treeitem]")).filter((item) => item instanceof HTMLElement);
}
