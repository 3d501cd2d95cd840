// The first screen: whether all is well, the main figures, the members, and charts of the last minutes.

import { countKeys } from "../api/kv.js";
import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { href } from "../dom/route.js";
import { count, hexId, latency, number, percent, rate, size } from "../formats/units.js";
import { buildOf, clusterSource, isKeystead, leaderOf, releaseOf } from "../model/cluster.js";
import { recentRates } from "../model/rates.js";
import { FAR_BEHIND_ENTRIES, findings, nameOf, NEARLY_FULL } from "../model/verdict.js";
import { chart } from "../widgets/chart.js";
import { heading } from "../widgets/controls.js";
import { icon } from "../widgets/icon.js";
import { badge, loaded } from "../widgets/notice.js";
import { bar, blank, table } from "../widgets/table.js";

/** @import { Content } from "../dom/element.js" */
/** @import { Access } from "../model/access.js" */
/** @import { Cluster, Member } from "../model/cluster.js" */
/** @import { Finding } from "../model/finding.d.ts" */

/** etcd visits all keys to count them, so this is polled less often than the rest. */
const KEY_COUNT_POLL_MS = 5000;

/** @param {Access} access */
export function clusterView({ context, readable, isLimited }) {
  const live = follow("cluster", clusterSource(context));
  const keys = follow("key count", {
    load: ({ signal }) => countKeys(readable, signal),
    outdated: KEY_COUNT_POLL_MS,
  });
  /** @type {Finding} */
  const unknown = { tone: "neutral", sentence: "The state of the cluster is unknown. This is its last known state." };
  return [
    heading("Cluster", live.value && summary(live.value)),
    loaded(live, (cluster) => [
      verdict(live.error ? [unknown] : findings(cluster, recentRates())),
      tiles(cluster, keys.value?.total, isLimited),
      h("section.card", h("header", h("h2", "Members")), members(cluster)),
      cluster.metrics && charts(cluster),
    ]),
  ];
}

/** @param {Cluster} cluster */
function summary({ status, members, metrics }) {
  const product = metrics && (isKeystead(metrics) ? "Keystead cluster" : "etcd cluster");
  const role = status.role === "primary" ? "" : ` (${status.role})`;
  return `${product ?? "Cluster"} ${hexId(status.cluster)}${role}, reported by ${nameOf(members, status.member)}`;
}

/** @param {Finding[]} all */
function verdict(all) {
  const items = all.map(({ tone, sentence, advice, commands }) =>
    h(
      `div.notice.${tone}`,
      icon(tone),
      h("div", h("p.sentence", sentence), advice && h("p", advice), commands && h("pre", commands.join("\n"))),
    ),
  );
  return h("div.verdict", { role: "status", "aria-label": "Health" }, items);
}

/**
 * @param {Cluster} cluster
 * @param {number | undefined} keys
 * @param {boolean} isLimited
 */
function tiles({ status, members, metrics, space }, keys, isLimited) {
  const tile = (/** @type {string} */ title, /** @type {Content} */ figure, /** @type {Content[]} */ ...notes) =>
    h("section.card.tile", { "aria-label": title }, h("h2", title), h("p.figure", figure), notes);
  const note = (/** @type {Content} */ text) => h("p.muted", text);
  const share = space.countedBytes / space.quotaBytes;
  const [compacted, watchers] = ["compact_revision", "watcher_total"].map((name) =>
    metrics?.sum(`etcd_debugging_mvcc_${name}`),
  );
  const alarms = [...new Set(status.alarms.map(({ type }) => type))];
  return h(
    "div.tiles",
    tile(
      "Leader",
      leaderOf(members, status) ? nameOf(members, status.leader) : "None",
      note(`Term ${number(status.term)}, ${alarms.length > 0 ? `alarm ${alarms.join(" and ")}` : "no alarms"}`),
    ),
    tile(
      isLimited ? "Keys you may read" : "Keys",
      keys === undefined ? blank() : h("a", { href: href("keys") }, number(keys)),
      watchers !== undefined && note(count(watchers, "watcher")),
    ),
    tile(
      "Revision",
      number(status.revision),
      compacted !== undefined && note(compacted > 0 ? `History from ${number(compacted)}` : "Never compacted"),
    ),
    tile(
      "Store",
      size(space.countedBytes),
      space.quotaBytes > 0
        ? h(
            "p.muted.gauge",
            `${percent(share)} of ${size(space.quotaBytes)}`,
            bar(share, share < NEARLY_FULL ? "accent" : "warning"),
          )
        : note("No quota"),
    ),
  );
}

/** @param {Cluster} cluster */
function members({ members, status: own }) {
  const leader = leaderOf(members, own);
  return table("Members", members, ({ id }) => `${id}`, [
    { title: "Member", cell: ({ name, id }) => [h("strong.name", name), " ", h("span.id.muted.below", hexId(id))] },
    { title: "State", cell: state },
    {
      title: "Role",
      cell: ({ id, isLearner }) => (id === leader ? badge("accent", "Leader") : isLearner ? "Learner" : "Follower"),
    },
    { title: "Address", cell: ({ urls }) => urls.map((url) => h("span.name.below", url)) },
    { title: "Version", cell: version },
    { title: "Lag", type: "number", cell: ({ lag }) => lagText(lag) },
    {
      title: "Size",
      type: "number",
      cell: ({ status }) =>
        status ? [size(status.fileBytes), " ", h("span.muted.below", `${size(status.usedBytes)} in use`)] : blank(),
    },
  ]);
}

/** @param {Member} member */
function state(member) {
  const unreachable = [" ", h("span.muted.below", "Details not reachable from this browser")];
  const condition = member.status?.condition;
  return {
    asking: badge("neutral", "Asking…"),
    up: condition ? badge("warning", `Up, ${condition}`) : badge("good", "Up"),
    connected: [badge("good", "Up"), unreachable],
    silent: badge("warning", "No response"),
    down: badge("bad", "Down"),
    unstarted: badge("warning", "Not started"),
    unknown: [badge("neutral", "Unknown"), unreachable],
  }[member.state];
}

/** @param {Member} member */
function version(member) {
  if (!member.status) return blank();
  const api = `API of etcd ${member.status.version}`;
  return h("span", { title: api }, buildOf(member) ?? releaseOf(member) ?? api);
}

/** @param {number | undefined} lag */
function lagText(lag) {
  if (lag === undefined) return blank();
  const text = count(lag, "entry", "entries");
  return lag < FAR_BEHIND_ENTRIES ? text : badge("warning", text);
}

/** @param {Cluster} cluster */
function charts({ members, status }) {
  const samples = (/** @type {"writes" | "reads" | "syncSecs" | "commitSecs"} */ name) =>
    recentRates().map((rates) => ({ timeMs: rates.timeMs, value: rates[name] }));
  return h(
    "section.stack",
    h("h2", `Activity on ${nameOf(members, status.member)}`),
    h(
      "div.tiles",
      chart("Writes", samples("writes"), rate),
      chart("Reads", samples("reads"), rate),
      chart("Log sync, p99", samples("syncSecs"), latency),
      chart("Store commit, p99", samples("commitSecs"), latency),
    ),
  );
}
