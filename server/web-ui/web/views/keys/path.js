// The heading of a key or a prefix, in which each directory is a link.

import { h } from "../../dom/element.js";
import { href, route } from "../../dom/route.js";
import { printable } from "../../formats/bytes.js";
import { directoriesOf } from "../../model/tree.js";
import { childHref } from "../../widgets/links.js";

/** @import { Content } from "../../dom/element.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/**
 * @param {Bytes} path Empty for all keys.
 * @param {Content[]} actions
 */
export function pathHeader(path, ...actions) {
  const directories = directoriesOf(path).filter((directory) => directory !== path);
  const links = directories.map((directory, index) =>
    h(
      "a",
      { href: childHref({ path: directory, isDirectory: true }) },
      printable(directory.slice(directories[index - 1]?.length)),
    ),
  );
  const { q, prefix, values } = route().query;
  const back =
    q && route().query["key"]
      ? h("a.back", { href: href("keys", { q, prefix, values }) }, "Matches")
      : h("a.back", { href: href("keys") }, "All keys");
  const name = path ? [links, printable(path.slice(directories.at(-1)?.length))] : "All keys";
  return h("header", h("div.path", path && back, h(path ? "h2.name" : "h2", name)), h("div.actions", actions));
}
