// Says in one sentence whether a cluster is well, and if not, what to do.

import { count, hexId, latency, percent } from "../formats/units.js";

/** @import { Cluster, Member } from "./cluster.js" */
/** @import { Rates } from "./rates.js" */
/** @typedef {{ tone: "good" | "warning" | "bad" | "neutral", sentence: string, advice?: string, commands?: string[] }} Finding */

/** The share of the quota from which the page warns. */
export const NEARLY_FULL = 0.8;

/** At this distance between committed and applied entries, etcd refuses writes. */
export const FAR_BEHIND_ENTRIES = 5000;

/** etcd's own alert for slow syncs begins here. The page warns after this many such samples in a row. */
const SLOW_SYNC = { secs: 0.5, samples: 3 };

/** The upper half of the member id in the alarms with which a promoted standby stops etcd. */
const FENCE = 0x6b657973n;

const names = new Intl.ListFormat("en-GB");

/**
 * The findings, with the worst one first. There is always one.
 * @param {Cluster} cluster
 * @param {Rates[]} rates
 * @returns {Finding[]}
 */
export function findings(cluster, rates) {
  const problems = [
    ...disks(cluster),
    ...twoPrimaries(cluster),
    ...leadership(cluster),
    ...alarms(cluster),
    ...standby(cluster),
    ...availability(cluster),
    ...space(cluster),
    ...speed(cluster, rates),
    ...versions(cluster),
  ];
  return problems.length > 0 ? problems : [allWell(cluster)];
}

/**
 * @param {Cluster} cluster
 * @returns {Finding}
 */
function allWell({ members, status, metrics }) {
  const leader = nameOf(members, status.leader);
  const unsure = members.filter(({ state }) => state === "asking" || state === "unknown");
  if (unsure.length > 0) return { tone: "neutral", sentence: `${leader} leads; no word yet from ${listed(unsure)}.` };
  const up = members.length === 1 ? "the only member is up" : `all ${members.length} members are up, ${leader} leads`;
  const well = hasRole(metrics, "standby") ? "This standby follows its source" : "All is well";
  return { tone: "good", sentence: `${well}: ${up} and no alarm is raised.` };
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* twoPrimaries({ metrics }) {
  if (!metrics?.sum("keystead_standby_two_primaries")) return;
  yield {
    tone: "bad",
    sentence: "There are two primaries: another cluster with the same history accepts writes too.",
    advice: "Stop or demote one of them. The status tells which one has taken over.",
    commands: ["keystead standby status"],
  };
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* standby({ metrics }) {
  const commands = ["keystead standby status"];
  if (metrics?.sum("keystead_standby_stalled")) {
    const sentence = "This cluster does not follow its source, so it may lack recent writes.";
    yield { tone: "bad", sentence, advice: "The status tells why, and what to do.", commands };
  } else if (hasRole(metrics, "demoted")) {
    const advice = "Send clients to the cluster that has taken over.";
    yield { tone: "warning", sentence: "This cluster is demoted, and serves no data.", advice, commands };
  } else if (hasRole(metrics, "loading")) {
    yield { tone: "warning", sentence: "This standby is loading a snapshot of its source.", commands };
  }
}

/**
 * @param {Cluster["metrics"]} metrics
 * @param {string} role
 */
function hasRole(metrics, role) {
  return metrics?.sum("keystead_cluster_role", `role="${role}"`) === 1;
}

/**
 * These come first, because a member whose disk hangs may also know no leader.
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* disks({ members }) {
  for (const { name, status } of members) {
    if (!status?.stalledDisks.length) continue;
    yield {
      tone: "bad",
      sentence: `The disk of ${name} hangs or is very slow, so its ${names.format(status.stalledDisks)} cannot be written.`,
      advice: "Check the disk. The member is not ready until the disk recovers; if it does not, replace the member.",
    };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* leadership({ members, status }) {
  if (status.leader !== 0n) return;
  const other = members.find((member) => member.status && member.status.leader !== 0n);
  const own = nameOf(members, status.member);
  const quorum = Math.floor(members.filter(({ isLearner }) => !isLearner).length / 2) + 1;
  yield other
    ? {
        tone: "bad",
        sentence: `${own} knows no leader, although ${other.name} does.`,
        advice: `If this lasts, check the network between ${own} and the other members.`,
      }
    : {
        tone: "bad",
        sentence: "There is no leader, so writes fail.",
        advice: `An election needs ${count(quorum, "voting member")}. Start those that are down, and check the network between them.`,
      };
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* alarms({ members, status }) {
  const corrupt = status.alarms.filter(({ type, member }) => type === "CORRUPT" && member >> 32n !== FENCE);
  if (status.alarms.some(({ member }) => member >> 32n === FENCE)) {
    yield {
      tone: "bad",
      sentence: "A standby has stopped the writes of this cluster in order to take over.",
      advice: "If it has taken over, stop this cluster. Otherwise run `keystead standby abort` at the standby.",
    };
  }
  if (corrupt.length > 0) {
    yield {
      tone: "bad",
      sentence: `The data of ${names.format(corrupt.map(({ member }) => nameOf(members, member)))} is corrupt (alarm CORRUPT), so writes fail.`,
      advice: "Remove the member, add it again with an empty directory, and then disarm the alarm.",
      commands: ["keystead alarm disarm"],
    };
  }
  if (status.alarms.some(({ type }) => type === "NOSPACE")) {
    yield {
      tone: "bad",
      sentence: "The store or its disk is full (alarm NOSPACE), so puts fail.",
      advice: "Delete keys or add space. Then drop the history, shrink the files and disarm the alarm.",
      commands: [...shrink(status.revision), "keystead alarm disarm"],
    };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* availability({ members, status }) {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const working = voters.filter(({ state }) => state !== "down" && state !== "unstarted");
  const spare = working.length - (Math.floor(voters.length / 2) + 1);
  const down = members.filter(({ state }) => state === "down");
  if (down.length > 0) {
    let effect = spare > 0 ? "; the cluster still works" : "; one more failure would stop the cluster";
    if (spare < 0 || status.leader === 0n) effect = "";
    yield {
      tone: spare < 0 ? "bad" : "warning",
      sentence: `${listed(down)} ${down.length === 1 ? "is" : "are"} down${effect}.`,
      advice: `Start ${down.length === 1 ? "it" : "them"} again, or check the network. Replace a member that has lost its data.`,
    };
  }
  for (const { name } of members.filter(({ state }) => state === "silent")) {
    yield {
      tone: "warning",
      sentence: `${name} does not answer.`,
      advice: "It may be frozen or overloaded. Check its process, and the route to its client URL.",
    };
  }
  for (const { id, name } of members.filter(({ state }) => state === "unstarted")) {
    yield {
      tone: "warning",
      sentence: `Member ${name} was added but has not started.`,
      advice: "Start it with --initial-cluster-state existing, or remove it.",
      commands: [`keystead member remove ${hexId(id)}`],
    };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* space({ space: { countedBytes, quotaBytes }, status }) {
  if (quotaBytes <= 0 || countedBytes < NEARLY_FULL * quotaBytes || status.alarms.length > 0) return;
  yield {
    tone: "warning",
    sentence: `The store has reached ${percent(countedBytes / quotaBytes)} of its quota.`,
    advice: "Delete keys or raise --quota-backend-bytes, or else drop the history and shrink the files.",
    commands: shrink(status.revision),
  };
}

/**
 * @param {Cluster} cluster
 * @param {Rates[]} rates
 * @returns {Generator<Finding>}
 */
function* speed({ members, status }, rates) {
  for (const { name, lag = 0 } of members) {
    if (lag < FAR_BEHIND_ENTRIES) continue;
    yield {
      tone: "warning",
      sentence: `${name} is ${count(lag, "entry", "entries")} behind the leader.`,
      advice: "If it does not catch up, check its disk, its CPU and its network.",
    };
  }
  const syncs = rates.slice(-SLOW_SYNC.samples).map(({ syncSecs = 0 }) => syncSecs);
  if (syncs.length === SLOW_SYNC.samples && Math.min(...syncs) > SLOW_SYNC.secs) {
    yield {
      tone: "warning",
      sentence: `The disk of ${nameOf(members, status.member)} takes ${latency(Math.min(...syncs))} to sync.`,
      advice: "Give the member a faster disk, or one that no other program writes to.",
    };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* versions({ members }) {
  const running = new Set(members.flatMap(({ status }) => status?.version ?? []));
  if (running.size < 2) return;
  yield {
    tone: "warning",
    sentence: `The members run different versions: ${names.format(running)}.`,
    advice: "Finish the upgrade, one member at a time.",
  };
}

/** @param {bigint} revision */
function shrink(revision) {
  return [`keystead compaction --physical ${revision}`, "keystead defrag --cluster"];
}

/**
 * @param {Member[]} members
 * @param {bigint} id
 */
export function nameOf(members, id) {
  return members.find((member) => member.id === id)?.name ?? hexId(id);
}

/** @param {Member[]} members */
function listed(members) {
  return names.format(members.map(({ name }) => name));
}
