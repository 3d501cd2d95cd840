// Leases with their keys: a page of all of them, or the one that the URL specifies.

import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { href, hrefWith, route } from "../dom/route.js";
import { count, duration, hexId, number } from "../formats/units.js";
import { leasePageSource, LEASES_PER_PAGE, leaseSource, MAX_EXAMINED_KEYS } from "../model/leases.js";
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
  const { id, page } = route().query;
  return [
    heading(
      "Leases",
      "A key with a lease expires when its client stops renewing the lease.",
      searchField("id", "Find by id"),
    ),
    id ? oneLease(id.trim()) : allLeases(readable, Math.max(1, Math.trunc(Number(page)) || 1) - 1),
  ];
}

/**
 * @param {Range[]} readable
 * @param {number} wanted
 */
function allLeases(readable, wanted) {
  return loaded(
    follow(`leases ${wanted}`, leasePageSource(readable, wanted)),
    ({ leases, total, page, isAll, hasTimes }) => {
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
        total > 0 && leaseTable(leases, SHOWN_KEYS.inList),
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

/** @param {string} text */
function oneLease(text) {
  if (!/^[0-9a-f]{1,16}$/i.test(text))
    return empty("search", "This is not a valid lease id", "An id has up to 16 hexadecimal digits.");
  const id = BigInt.asIntN(64, BigInt(`0x${text}`));
  return [
    loaded(follow(`lease ${id}`, leaseSource(id)), ({ lease, isKnown }) => {
      if (!isKnown) return notice("neutral", NO_TIMES);
      if (lease) return leaseTable([lease], SHOWN_KEYS.alone);
      return empty("lease", `There is no lease ${hexId(id)}`, "It has expired, was revoked or never existed.");
    }),
    h("p", h("a", { href: href("leases") }, "All leases")),
  ];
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
