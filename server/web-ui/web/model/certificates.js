// The part of the verdict about certificates. It reads the members' metrics, so etcd has no such findings.

import { duration, list } from "../formats/units.js";

/** @import { Cluster, Member } from "./cluster.js" */
/** @import { Finding } from "./finding.d.ts" */

const EXPIRY = "keystead_certificate_expiry_timestamp_seconds";
const START = "keystead_certificate_start_timestamp_seconds";
const CLIENT_EXPIRY = "keystead_client_certificate_expiry_timestamp_seconds";
const CLIENT_START = "keystead_client_certificate_start_timestamp_seconds";
const RELOAD_FAILED = "keystead_certificate_reload_failed";
const REVOKED = "keystead_peer_certificate_revoked";

/** The warning begins this long before the expiry, or a third of the certificate's life if that is shorter. */
const NOTICE_SECS = 30 * 86400;

/**
 * One finding for those that have expired, and one for those that expire soon. Each identifies the earliest.
 * Then one for each member with a failed reload.
 * @param {Cluster} cluster
 * @param {number} nowSecs
 * @returns {Generator<Finding>}
 */
export function* certificates({ members }, nowSecs) {
  const due = members.flatMap((member) => dueAt(member, nowSecs)).sort((a, b) => a.leftSecs - b.leftSecs);
  for (const hasExpired of [true, false]) {
    const [first, ...others] = due.filter(({ leftSecs }) => leftSecs <= 0 === hasExpired);
    if (!first) continue;
    const time = duration(Math.abs(first.leftSecs));
    const holders = list(new Set(others.map(({ member }) => member)));
    const more =
      others.length > 0 ? ` Also ${hasExpired ? "expired" : "expiring"}: ${others.length} more on ${holders}.` : "";
    yield {
      tone: hasExpired ? "bad" : "warning",
      sentence: `The certificate ${first.subject} on ${first.member} ${hasExpired ? `expired ${time} ago` : `expires in ${time}`}.`,
      advice: `Renew ${first.file}: new connections cannot use an expired certificate.${more}`,
      commands: ["keystead cert renew DIRECTORY   # the directory created by keystead init"],
    };
  }
  for (const { name, metrics } of members) {
    const failed = (metrics?.samples(RELOAD_FAILED) ?? []).filter(({ value }) => value > 0);
    if (failed.length === 0) continue;
    yield {
      tone: "warning",
      sentence: `${name} cannot reload its certificate files: ${failed.map((it) => it.labels.get("file")).join(", ")}.`,
      advice:
        "The previous ones stay in use, but a restart would fail. Copy each certificate together with its key; the member's log has the cause.",
    };
  }
}

/**
 * The finding for the clients whose certificates are in this state.
 * @param {Cluster} cluster
 * @param {number} nowSecs
 * @param {"expired" | "expiring"} state
 * @returns {Generator<Finding>}
 */
export function* clientCertificates({ members }, nowSecs, state) {
  const hasExpired = state === "expired";
  const due = members.flatMap(({ metrics }) => {
    const starts = new Map(metrics?.samples(CLIENT_START).map(({ labels, value }) => [labels.get("user"), value]));
    return (metrics?.samples(CLIENT_EXPIRY) ?? []).flatMap(({ labels, value }) => {
      const user = labels.get("user") ?? "";
      const [lifeSecs, leftSecs] = [value - (starts.get(user) ?? 0), value - nowSecs];
      const isDue = leftSecs <= Math.min(NOTICE_SECS, lifeSecs / 3);
      return isDue && leftSecs <= 0 === hasExpired ? [{ user, leftSecs }] : [];
    });
  });
  if (due.length === 0) return;
  due.sort((a, b) => a.leftSecs - b.leftSecs);
  const [first, ...others] = new Set(due.map(({ user }) => user));
  const time = duration(Math.abs(due[0].leftSecs));
  const more = others.length > 0 ? ` Also affected: ${list(others)}.` : "";
  yield {
    tone: "warning",
    sentence: `The client certificate of ${first} ${hasExpired ? `expired ${time} ago` : `expires in ${time}`}.`,
    advice: `Renew it and copy it to its clients, which cannot reconnect with an expired one. If this warning stays, disconnect them to check the new one.${more}`,
    commands: [
      "keystead cert renew DIRECTORY USER   # the directory created by keystead init",
      "keystead top disconnect --of-user USER",
    ],
  };
}

/**
 * Whether a member is cut off because another one refuses its certificate.
 * @param {Member[]} members
 * @param {Member} member
 */
export function isRevoked(members, { name, status }) {
  const refused = members.flatMap(({ metrics }) => metrics?.samples(REVOKED) ?? []);
  return !status?.leader && refused.some(({ labels }) => labels.get("name") === name);
}

/**
 * @param {Cluster} cluster
 * @returns {Generator<Finding>}
 */
export function* revocations({ members }) {
  for (const { name } of members.filter((member) => isRevoked(members, member))) {
    yield {
      tone: "bad",
      sentence: `The certificate of ${name} is revoked, so the other members refuse it.`,
      advice: "Give it new keys and copy them to its host, which needs no restart. Or remove the member.",
      commands: [`keystead cert renew DIRECTORY ${name} --new-keys`],
    };
  }
}

/**
 * @param {Member} member
 * @param {number} nowSecs
 */
function dueAt({ name, metrics }, nowSecs) {
  const starts = metrics?.samples(START) ?? [];
  return (metrics?.samples(EXPIRY) ?? []).flatMap(({ labels, value }) => {
    const [file, subject] = [labels.get("file"), labels.get("subject")];
    const start = starts.find((it) => it.labels.get("file") === file && it.labels.get("subject") === subject);
    const [lifeSecs, leftSecs] = [value - (start?.value ?? 0), value - nowSecs];
    return leftSecs <= Math.min(NOTICE_SECS, lifeSecs / 3) ? [{ member: name, file, subject, leftSecs }] : [];
  });
}
