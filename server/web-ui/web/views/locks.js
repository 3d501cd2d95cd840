// Locks and elections: who holds each one, and who waits.

import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { bytesParameter } from "../dom/route.js";
import { printable } from "../formats/bytes.js";
import { duration } from "../formats/units.js";
import { heldSinceSource } from "../model/changes.js";
import { isHandoverLease } from "../model/handover.js";
import { CONTENDERS, lockOf, oldestKeysSource, queuesOf } from "../model/locks.js";
import { mirrorSource, selected } from "../model/mirror.js";
import { changeButton, changesAllowed } from "../widgets/changes.js";
import { heading, searchField } from "../widgets/controls.js";
import { contenderName, keyLink, leaseLink, relativeTime } from "../widgets/links.js";
import { firstOf, mirrored, SHOWN } from "../widgets/mirrored.js";
import { badge, empty, limitedView, loaded, notice } from "../widgets/notice.js";
import { blank, table } from "../widgets/table.js";
import { confirmRelease, confirmRemoval } from "./release.js";

/** @import { KeyValue } from "../api/kv.js" */
/** @import { Access } from "../model/access.js" */
/** @import { Contender, Lock } from "../model/locks.js" */

/** @param {Access} access */
export function locksView(access) {
  const { readable, isLimited } = access;
  const prefix = bytesParameter("prefix");
  const live = follow(`locks ${prefix}`, mirrorSource(readable, prefix, CONTENDERS));
  return [
    heading("Locks and elections", "Who holds each one, and who is next.", searchField("prefix", "Filter by prefix")),
    limitedView(access, "locks"),
    mirrored(live, (mirror) => {
      const { entries } = mirror;
      const queues = queuesOf(selected(mirror, prefix, CONTENDERS));
      if (queues.length > 0) {
        const names = queues.slice(0, SHOWN).map(([name]) => name);
        return loaded(follow(`oldest keys ${prefix}`, oldestKeysSource(readable, names)), (oldest) =>
          firstOf(queues, "lock", (shown) => shown.map(([name, queue]) => card(lockOf(name, queue, oldest, entries)))),
        );
      }
      const none = prefix ? "No lock with this prefix is held" : "No lock is held";
      const title = isLimited ? "This user sees no lock" : none;
      return empty(
        "lock",
        title,
        "A lock or an election appears here while a client holds it.",
        "keystead lock locks/report",
      );
    }),
  ];
}

/** @param {Lock} lock */
function card({ name, type, holders, waiters, obstacles }) {
  const holds = type === "Election" ? "Leader" : "Holder";
  const queue = [
    ...holders.map((holder) => ({ ...holder, place: 0, blockers: [] })),
    ...waiters.map((waiter, index) => ({ ...waiter, place: index + 1 })),
  ];
  const title = printable(name);
  return h(
    "section.card.queue",
    { key: name, "aria-label": title },
    h(
      "header",
      h("h2.name", title),
      badge("neutral", type),
      h("p.muted", waiters.length > 0 && `${waiters.length} waiting`),
    ),
    obstacles.map(({ key }) =>
      notice(
        "warning",
        "The key ",
        keyLink(key, printable(key)),
        " belongs to no client of this lock, but clients that arrived later wait for it.",
      ),
    ),
    firstOf(queue, "client", (shown) =>
      table(`Queue of ${title}`, shown, ({ entry }) => entry.key, [
        {
          title: "Position",
          cell: ({ place, entry }) => {
            if (place) return h("span.muted", `Waiting, no. ${place}`);
            return isHandoverLease(entry.lease) ? badge("warning", "Releasing") : badge("good", holds);
          },
        },
        { title: "Client", cell: client },
        { title: "Requested", cell: ({ process }) => relativeTime(process?.sinceSecs) },
        { title: "Held for", cell: (it) => (it.place ? blank() : heldFor(it, holders)) },
        { title: "Fencing token", type: "number", cell: ({ entry }) => keyLink(entry.key, `${entry.createRevision}`) },
        { title: "Lease", type: "number", cell: ({ entry }) => leaseLink(entry.lease) },
        changesAllowed() && {
          title: "Action",
          type: "action",
          cell: (contender) => removeButton(contender, contender.blockers),
        },
      ]),
    ),
  );
}

/**
 * @param {Contender} holder
 * @param {Contender[]} holders
 */
function heldFor(holder, holders) {
  const { key, createRevision } = holder.entry;
  const ahead = holders.findIndex(({ entry }) => entry.key === key);
  const since = follow(`held ${createRevision} ${key}`, heldSinceSource(holder, ahead)).value;
  if (since?.timeMs === undefined) return blank();
  const date = new Date(since.timeMs);
  const text = `${since.isExact ? "" : "at most "}${duration((Date.now() - since.timeMs) / 1000)}`;
  return h("time", { datetime: date.toISOString(), title: `Since ${date.toLocaleString()}` }, text);
}

/** @param {Contender} contender */
function client(contender) {
  const { sharing } = contender;
  return [
    contenderName(contender),
    (sharing === "read" || sharing === "write") && [" ", badge("neutral", `${sharing}s`)],
  ];
}

/**
 * @param {Contender} contender
 * @param {KeyValue[]} blockers None for a holder.
 */
function removeButton(contender, blockers) {
  const options = { isDangerous: true };
  return blockers.length === 0 && !isHandoverLease(contender.entry.lease)
    ? changeButton("Release", () => confirmRelease(contender), options)
    : changeButton("Remove", () => confirmRemoval(contender, blockers), options);
}
