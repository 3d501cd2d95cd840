// The results of a search, as they arrive.

import { h } from "../../dom/element.js";
import { follow, perform } from "../../dom/live.js";
import { bytesParameter, href, hrefWith, replaceQuery, route } from "../../dom/route.js";
import { printable } from "../../formats/bytes.js";
import { count, number } from "../../formats/units.js";
import { Search } from "../../model/search.js";
import { icon } from "../../widgets/icon.js";
import { failure } from "../../widgets/notice.js";
import { bar } from "../../widgets/table.js";

/** @import { Range } from "../../api/ranges.js" */
/** @import { Task } from "../../dom/live.js" */
/** @import { Bytes } from "../../formats/bytes.js" */

/**
 * @param {Range[]} readable
 * @param {string} text
 * @param {Bytes} selected
 */
export function searchResults(readable, text, selected) {
  const { prefix, values } = route().query;
  const id = JSON.stringify(["search", text, prefix, values]);
  const task = perform(id, () => new Search(readable, bytesParameter("prefix"), text, Boolean(values)));
  const { revision } = task.work;
  if (revision)
    follow(
      `changes after ${revision} of ${id}`,
      task.work.changes(() => task.start()),
    );
  const onchange = () => replaceQuery({ values: values ? "" : "1" });
  const rows = task.work.matches.map((key) => {
    const [before, match, after] = task.work.split(key);
    const link = {
      href: href("keys", { q: text, prefix, values, key: printable(key) }),
      "aria-current": key === selected && "true",
    };
    return h("li", { key }, h("a.row", link, h("span.name", before, match && h("mark", match), after)));
  });
  return [
    h(
      "div.options",
      h("label", h("input", { type: "checkbox", checked: Boolean(values), onchange }), "Search values too"),
      prefix &&
        h(
          "a.badge.accent",
          { href: hrefWith({ prefix: "" }), title: "Search all keys" },
          `in ${prefix}`,
          icon("close"),
        ),
    ),
    task.error && failure(task.error),
    h("ul.results", { "aria-label": "Matches" }, rows),
    progress(task),
  ];
}

/** @param {Task<Search>} task */
function progress(task) {
  const { work } = task;
  const found = count(work.matches.length, "match", "matches");
  if (work.isComplete)
    return h("div.progress", h("p.muted", { role: "status" }, `${found} in ${count(work.examined, "key")}`));
  if (work.done) {
    const onclick = () => {
      work.findMore();
      task.resume();
    };
    return h(
      "div.progress",
      h("p.muted", `The first ${found}`),
      work.canFindMore && h("button", { onclick }, "Find more"),
    );
  }
  const onclick = () => (task.isPaused ? task.resume() : task.pause());
  const text = work.isUpdating
    ? `${found}, which may be out of date. Searching again…`
    : `${found} in ${number(work.examined)} keys so far`;
  return h(
    "div.progress",
    h("p.muted", text, bar(work.total ? work.examined / work.total : 0)),
    h("button", { onclick }, task.isPaused ? "Continue" : "Stop"),
  );
}
