// Says in one sentence whether a cluster is well, and if not, what to do. `keystead status` has the same verdict in
// `tools/status/src/verdict.rs`, and `tools/status/tests/verdicts.json` holds both to the same words. Only the warning
// about slow syncs is the web UI's alone, because it needs several samples.

import { count, duration, hexId, latency, list, percent } from "../formats/units.js";
import { certificates, clientCertificates, isRevoked, revocations } from "./certificates.js";
import { buildOf, releaseOf } from "./cluster.js";
import { disks, inService, scrubs, withdrawals } from "./conditions.js";

/** @import { Cluster, Member } from "./cluster.js" */
/** @import { Finding } from "./finding.d.ts" */
/** @import { Rates } from "./rates.js" */

/** The share of the quota from which the web UI warns. */
export const NEARLY_FULL = 0.8;

/** At this distance between committed and applied entries, etcd refuses writes. */
export const FAR_BEHIND_ENTRIES = 5000;

/** The lag of a standby from which the alert rule of the manual fires. */
const FAR_BEHIND_SECS = 30;

/** The age of an uncommitted or unapplied entry from which the alert rules fire. */
const OVERDUE_SECS = 10;

/** etcd's own alert for slow syncs begins here. The web UI warns after this many such samples in a row. */
const SLOW_SYNC = { secs: 0.5, samples: 3 };

/** The upper half of the member id in the alarms with which a promoted standby stops etcd. */
const FENCE = 0x6b657973n;

const STANDBY_STATUS = ["keystead standby status"];

/** What to do without a leader. */
export const REGAIN_QUORUM =
  "An election needs a majority of the voting members. Start those that are down with their data, and check the network between them. A new member cannot join without a quorum.";

/** From the worst to the best. */
const TONES = ["bad", "warning", "neutral", "good"];

/**
 * The findings, with the worst one first. There is always one.
 * @param {Cluster} cluster
 * @param {Rates[]} rates
 * @returns {Finding[]}
 */
export function findings(cluster, rates, nowSecs = Date.now() / 1000) {
  const compared = cluster.comparison?.findings ?? [];
  const problems = [
    ...withdrawals(cluster),
    ...disks(cluster),
    ...compared,
    ...twoPrimaries(cluster),
    ...leadership(cluster),
    ...revocations(cluster),
    ...alarms(cluster),
    ...inService(cluster),
    ...scrubs(cluster),
    ...standby(cluster),
    // `keystead ui` may have the same finding about a member, with its cause.
    ...[...availability(cluster)].filter(({ sentence }) => compared.every((other) => other.sentence !== sentence)),
    ...commits(cluster),
    ...certificates(cluster, nowSecs),
    ...clientCertificates(cluster, nowSecs, "expired"),
    ...space(cluster),
    ...speed(cluster, rates),
    ...versions(cluster),
    ...unknownMetrics(cluster),
  ];
  if (problems.length === 0) problems.push(allWell(cluster));
  problems.push(...clientCertificates(cluster, nowSecs, "expiring"));
  return problems.sort((a, b) => TONES.indexOf(a.tone) - TONES.indexOf(b.tone));
}

/**
 * @param {Cluster} cluster
 * @returns {Finding}
 */
function allWell({ members, status, isComplete, comparison }) {
  if (members.every(({ isLearner }) => isLearner)) {
    const sentence = "This member is a learner, which does not report the state of the other members.";
    return { tone: "neutral", sentence, advice: "Ask a voting member." };
  }
  const leader = nameOf(members, status.leader);
  const unsure = members.filter(({ state }) => state === "asking" || state === "unknown");
  if (unsure.length > 0)
    return { tone: "neutral", sentence: `${leader} leads; waiting for a response from ${listed(unsure)}.` };
  if (!isComplete) return { tone: "neutral", sentence: `${leader} leads; its metrics are being read.` };
  if (comparison && !comparison.findings)
    return { tone: "neutral", sentence: `${leader} leads; the endpoints are being compared.` };
  const up = members.length === 1 ? "the only member is up" : `all ${members.length} members are up, ${leader} leads`;
  const well = status.role === "standby" ? "This standby follows its source" : "The cluster is healthy";
  return { tone: "good", sentence: `${well}: ${up} and no alarm is raised.` };
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* twoPrimaries({ members }) {
  if (highest(members, "keystead_standby_two_primaries")) {
    yield {
      tone: "bad",
      sentence: "Split brain: another cluster with the same history is a primary too.",
      advice: "The standby status shows which one has taken over. Keep that one, and stop the other.",
      commands: STANDBY_STATUS,
    };
  } else if (highest(members, "keystead_standby_source_unconfirmed")) {
    yield {
      tone: "warning",
      sentence: "This primary cannot confirm that the cluster in its --standby-of serves no clients.",
      advice: "The standby status shows the cause. If that cluster is retired, remove --standby-of.",
      commands: STANDBY_STATUS,
    };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* standby({ members, status: { role }, isComplete }) {
  const commands = STANDBY_STATUS;
  const lagSecs = highest(members, "keystead_standby_lag_seconds");
  if (role === "demoted") {
    const advice = "Send clients to the cluster that has taken over.";
    yield { tone: "warning", sentence: "This cluster is demoted, and serves no data.", advice, commands };
  }
  if (highest(members, "keystead_standby_stalled")) {
    const sentence = "This standby does not follow its source, so it may lack recent writes.";
    yield { tone: "bad", sentence, advice: "The standby status shows the cause and how to fix it.", commands };
  } else if (role === "loading") {
    yield { tone: "warning", sentence: "This standby is loading a snapshot of its source.", commands };
  } else if (role === "standby" && lagSecs === undefined && isComplete) {
    yield { tone: "warning", sentence: "It is not known how far this standby is behind its source.", commands };
  } else if (role === "standby" && lagSecs && lagSecs > FAR_BEHIND_SECS) {
    yield { tone: "warning", sentence: `This standby is ${duration(lagSecs)} behind its source.`, commands };
  }
}

/**
 * The highest value that a member has for a metric.
 * @param {Member[]} members
 * @param {string} metric
 */
function highest(members, metric) {
  const values = members.flatMap(({ metrics }) => metrics?.sum(metric) ?? []);
  return values.length > 0 ? Math.max(...values) : undefined;
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* leadership({ members }) {
  const lost = members.filter((member) => member.status?.leader === 0n && !isRevoked(members, member));
  if (lost.length === 0) return;
  const other = members.find(({ status }) => status?.leader);
  yield other
    ? {
        tone: "bad",
        sentence: `${listed(lost)} ${lost.length === 1 ? "knows" : "know"} no leader, although ${other.name} does.`,
        advice: `If this lasts, check the network between ${listed(lost)} and the other members.`,
      }
    : { tone: "bad", sentence: "There is no leader, so writes fail.", advice: REGAIN_QUORUM };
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
      sentence: `The data of ${list(corrupt.map(({ member }) => nameOf(members, member)))} is corrupt (alarm CORRUPT), so writes fail.`,
      advice: "Replace the member with one that has an empty directory, and then disarm the alarm.",
      commands: ["keystead alarm disarm"],
    };
  }
  if (status.alarms.some(({ type }) => type === "NOSPACE")) {
    // A standby refuses deletes and compactions, and so does a cluster with the alarm CORRUPT.
    const canShrink = status.role === "primary" && status.alarms.every(({ type }) => type !== "CORRUPT");
    yield {
      tone: "bad",
      sentence: "The store or its disk is full (alarm NOSPACE), so puts fail.",
      advice: canShrink
        ? "Delete keys or add space. Then compact the history, defragment and disarm the alarm."
        : "Add disk space or defragment, and then disarm the alarm.",
      commands: [...(canShrink ? shrink(status.revision) : ["keystead defrag --cluster"]), "keystead alarm disarm"],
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
  const quorum = Math.floor(voters.length / 2) + 1;
  const down = members.filter(({ state }) => state === "down");
  const areDown = `${listed(down)} ${down.length === 1 ? "is" : "are"} down`;
  if (down.length > 0 && working.length < quorum) {
    yield {
      tone: "bad",
      sentence: `${areDown}, and a quorum needs ${quorum} of the ${voters.length} voting members.`,
      advice:
        "If most members have lost their data, restore a backup, or run `keystead recover` on one that has its data.",
    };
  } else if (down.length > 0) {
    const works = down.some(({ id }) => id === status.leader) ? "" : "; the cluster still works";
    const effect = working.length > quorum ? works : "; one more failure would stop the cluster";
    yield {
      tone: "warning",
      sentence: `${areDown}${status.leader === 0n ? "" : effect}.`,
      advice: `Start ${down.length === 1 ? "it" : "them"} again, or check the network. Replace a member that has lost its data.`,
    };
  }
  for (const { name } of members.filter(({ state }) => state === "silent")) {
    yield {
      tone: "warning",
      sentence: `${name} does not respond.`,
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
function* space({ space: { countedBytes, quotaBytes }, status, members }) {
  // The members discard this history by themselves when they need its space.
  const lastingBytes = countedBytes - (highest(members, "keystead_compactable_bytes") ?? 0);
  if (quotaBytes <= 0 || lastingBytes < NEARLY_FULL * quotaBytes || status.alarms.length > 0) return;
  const sentence = `The store has reached ${percent(countedBytes / quotaBytes)} of its quota.`;
  if (status.role !== "primary") {
    yield { tone: "warning", sentence, advice: "Raise --quota-backend-bytes, or free space at the primary." };
    return;
  }
  yield {
    tone: "warning",
    sentence,
    advice: "Delete keys or raise --quota-backend-bytes, or else compact the history and defragment.",
    commands: shrink(status.revision),
  };
}

/**
 * The leader knows best. A member without a leader keeps its uncommitted entries while the others continue.
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* commits({ members }) {
  const metric = "keystead_oldest_uncommitted_entry_age_seconds";
  const withLeader = members.filter(({ status }) => status?.leader);
  const leaders = members.filter(({ id, status }) => status?.leader === id);
  const secs = highest(leaders, metric) ?? highest(withLeader, metric) ?? 0;
  if (secs < OVERDUE_SECS) return;
  yield {
    tone: "bad",
    sentence: `A write has been waiting for a quorum for ${duration(secs)}.`,
    advice: "Check the disks of the members, and the bandwidth, packet loss and MTU of the network between them.",
  };
}

/**
 * @param {Cluster} cluster
 * @param {Rates[]} rates
 * @returns {Generator<Finding>}
 */
function* speed({ members, status }, rates) {
  for (const { name, metrics, status: own, lag = 0 } of members) {
    const secs = metrics?.sum("keystead_oldest_unapplied_entry_age_seconds") ?? 0;
    let sentence;
    if (secs >= OVERDUE_SECS) sentence = `${name} has not applied a write that was committed ${duration(secs)} ago.`;
    else if (lag >= FAR_BEHIND_ENTRIES) sentence = `${name} is ${count(lag, "entry", "entries")} behind the leader.`;
    else if (own?.condition === "behind") sentence = `${name} lags behind the cluster.`;
    else continue;
    yield { tone: "warning", sentence, advice: "If it does not catch up, check its disk, its CPU and its network." };
  }
  const syncs = rates.slice(-SLOW_SYNC.samples).map(({ syncSecs = 0 }) => syncSecs);
  if (syncs.length === SLOW_SYNC.samples && Math.min(...syncs) > SLOW_SYNC.secs) {
    yield {
      tone: "warning",
      sentence: `The disk of ${nameOf(members, status.member)} takes ${latency(Math.min(...syncs))} to sync.`,
      advice: "Give the member a faster disk, or one that no other application writes to.",
    };
  }
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* versions({ members }) {
  const releases = new Set(members.flatMap((member) => releaseOf(member) ?? []));
  const builds = new Set(members.flatMap((member) => buildOf(member) ?? []));
  const reported = new Set(members.flatMap(({ status }) => status?.version ?? []));
  const running = [releases, builds, reported].find((versions) => versions.size > 1);
  if (!running) return;
  yield {
    tone: "warning",
    sentence: `The members run different versions: ${list(running)}.`,
    advice: "Finish the upgrade, one member at a time.",
  };
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
function* unknownMetrics({ members }) {
  for (const cause of new Set(members.flatMap(({ metricsError }) => metricsError ?? []))) {
    const names = listed(members.filter(({ metricsError }) => metricsError === cause));
    yield { tone: "neutral", sentence: `The metrics of ${names} could not be checked.`, advice: `Cause: ${cause}.` };
  }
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
  return list(members.map(({ name }) => name));
}
