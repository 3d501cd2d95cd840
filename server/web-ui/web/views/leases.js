// Leases with their keys: a page of all of them, or of those whose ids begin with the digits in the URL.

import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { href, hrefWith, route } from "../dom/route.js";
import { count, duration, number } from "../formats/units.js";
import { leasePageSource, LEASES_PER_PAGE, MAX_EXAMINED_KEYS } from "../model/leases.js";
import { heading, searchField } from "../widgets/controls.js";
import { keyLink, leaseLink } from "../widgets/links.js";
import { empty, loaded, notice } from "../widgets/notice.js";
import { bar, table } from "../widgets/table.js";

/** @import { Range } from "../api/ranges.js" */
/** @import { Access } from "../model/access.js" */
/** @import { Lease } from "../model/leases.js" */

/** The most keys that are shown for a lease. */
const SHOWN_KEYS = { inList: 3, alone: 1000 };

const NO_TIMES = "Only the leader of the primary cluster knows how long a lease lasts.";

/** @param {Access} access */
export function leasesView({ readable }) {
  const { id = "", page } = route().query;
  const digits = id.trim().toLowerCase().replace(/^0x/, "");
  return [
    heading(
      "Leases",
      "A key with a lease expires when its client stops renewing the lease.",
      searchField("id", "Find by id"),
    ),
    /^([0-9a-f]*|-\d+)$/.test(digits)
      ? leasePage(readable, digits, Math.max(1, Math.trunc(Number(page)) || 1) - 1)
      : empty("search", "This is not a valid lease id", "Enter an id or its first digits, in hexadecimal or decimal."),
    digits && h("p", h("a", { href: href("leases") }, "All leases")),
  ];
}

/**
 * @param {Range[]} readable
 * @param {string} digits
 * @param {number} wanted
 */
function leasePage(readable, digits, wanted) {
  return loaded(
    follow(`leases ${wanted} ${digits}`, leasePageSource(readable, digits, wanted)),
    ({ leases, total, page, isAll, hasTimes }) => {
      if (total === 0 && isAll && digits) {
        return empty(
          "lease",
          `No lease id begins with ${digits}`,
          "The lease has expired, was revoked or never existed.",
        );
      }
      if (total === 0 && isAll) {
        return empty(
          "lease",
          "There are no leases",
          "Locks and services take leases, and so can any client.",
          "keystead lease grant 60",
        );
      }
      const pages = Math.ceil(total / LEASES_PER_PAGE);
      const link = (/** @type {number} */ to, /** @type {string} */ text) =>
        to >= 0 && to < pages && h("a.button", { href: hrefWith({ page: `${to + 1}` }) }, text);
      const position = `${count(total, "lease")}${pages > 1 ? `, page ${number(page + 1)} of ${number(pages)}` : ""}`;
      return [
        !isAll &&
          notice(
            "neutral",
            hasTimes
              ? `This user sees only the leases of the first ${number(MAX_EXAMINED_KEYS)} keys that they may read.`
              : `${NO_TIMES} These are the leases of the first ${number(MAX_EXAMINED_KEYS)} keys.`,
          ),
        total > 0 && leaseTable(leases, digits && total === 1 ? SHOWN_KEYS.alone : SHOWN_KEYS.inList),
        h(
          "nav.actions",
          { "aria-label": "Pages" },
          h("p.footnote", position),
          link(page - 1, "Previous"),
          link(page + 1, "Next"),
        ),
      ];
    },
  );
}

/**
 * @param {Lease[]} leases
 * @param {number} mostKeys
 */
function leaseTable(leases, mostKeys) {
  return h(
    "div.card.leases",
    table("Leases", leases, ({ id }) => `${id}`, [
      { title: "Lease", cell: ({ id }) => leaseLink(id) },
      { title: "Time left", cell: timeLeft },
      { title: "Keys", cell: (lease) => keyList(lease, mostKeys) },
    ]),
  );
}

/** @param {Lease} lease */
function timeLeft({ time }) {
  if (!time) return h("span.muted", "Unknown");
  const { expiresMs, grantedSecs } = time;
  const leftSecs = (expiresMs - Date.now()) / 1000;
  return [duration(leftSecs), h("span.muted", ` of ${duration(grantedSecs)}`), bar(leftSecs / grantedSecs)];
}

/**
 * @param {Lease} lease
 * @param {number} most
 */
function keyList({ keys }, most) {
  if (!keys?.length) return h("span.muted", keys ? "None" : "This user may not read all of them");
  const items = keys.slice(0, most).map((key) => h("li", { key }, keyLink(key)));
  return h("ul", items, keys.length > most && h("li.muted", `and ${number(keys.length - most)} more`));
}
