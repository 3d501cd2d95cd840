// Line icons on a grid of 24 by 24. They are decoration: the text beside them carries the meaning.

import { h } from "../dom/element.js";

const CIRCLE = "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0";

const PATHS = {
  cluster: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  key: "M3 16a5 5 0 1 0 10 0 5 5 0 1 0-10 0M11.5 12.5 20 4M16.5 7.5l3 3",
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  service: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  job: "M3 5h18v14H3zM7 9.5l3 2.5-3 2.5M13 15h4",
  lease: `${CIRCLE}M12 7v5l3 2`,
  user: "M8 8a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21a8 7 0 0 1 16 0",
  top: "M4 6h16M4 12h10M4 18h5",
  directory: "M3 6h6l2 2h10v11H3z",
  file: "M6 3h8l4 4v14H6zM14 3v4h4",
  chevron: "m9 6 6 6-6 6",
  search: "M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l5 5",
  plus: "M12 5v14M5 12h14",
  close: "M6 6l12 12M18 6 6 18",
  theme: `${CIRCLE}M12 3v18M12 8h4M12 12h6M12 16h4`,
  link: "M10 14l4-4M11 6l1-1a5 5 0 0 1 7 7l-1 1M13 18l-1 1a5 5 0 0 1-7-7l1-1",
  good: `${CIRCLE}M8 12.5l3 3 5-6`,
  warning: "M12 4 2.5 20h19zM12 10v4M12 17h.01",
  bad: `${CIRCLE}M9 9l6 6M15 9l-6 6`,
  neutral: `${CIRCLE}M12 11v5M12 8h.01`,
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return h(`svg.icon.icon-${name}`, { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: PATHS[name] }));
}
