// The view of keys: the tree or the results of a search, beside the key or the prefix that the URL specifies.

import { h } from "../../dom/element.js";
import { bytesParameter, route } from "../../dom/route.js";
import { directoriesOf } from "../../model/tree.js";
import { changeButton } from "../../widgets/changes.js";
import { heading, searchField } from "../../widgets/controls.js";
import { icon } from "../../widgets/icon.js";
import { openEditor } from "./editor.js";
import { keyPanel } from "./key.js";
import { prefixPanel } from "./prefix.js";
import { searchResults } from "./search.js";
import { tree } from "./tree.js";

/** @import { Access } from "../../model/access.js" */

/** @param {Access} access */
export function keysView({ readable, isLimited }) {
  const [key, prefix] = [bytesParameter("key"), bytesParameter("prefix")];
  const text = route().query["q"];
  const create = () => openEditor(key ? (directoriesOf(key).at(-1) ?? "") : prefix, undefined);
  const summary = isLimited ? "The keys that this user may read." : "Values, their history, and what takes the space.";
  return [
    heading("Keys", summary, changeButton([icon("plus"), "New key"], create)),
    h(
      `div.browser.${key ? "shows-key" : "shows-prefix"}`,
      h(
        "section.card.finder",
        { "aria-label": "Find a key" },
        searchField("q", "Search keys"),
        text ? searchResults(readable, text, key) : tree(readable, { path: key || prefix, isDirectory: !key }),
      ),
      key ? keyPanel(key) : prefixPanel(readable, prefix, isLimited),
    ),
  ];
}
