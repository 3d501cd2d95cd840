// Checks the verdict against the cases that also test `keystead status`. `tools/status/tests/verdicts.rs` explains them.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Metrics } from "../web/formats/prometheus.js";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { assemble } = await import("../web/model/cluster.js");
const { decodeStatus } = await import("../web/model/status.js");
const { findings } = await import("../web/model/verdict.js");

/** @import { Comparison, Member } from "../web/model/cluster.js" */
/**
 * @typedef {{ state: Member["state"], learner: boolean, leader: number, errors: string[], version: string,
 *   revision: number, file: number, used: number, quota: number, lag: number, metrics: string[] | null,
 *   metrics_error?: string }} Facts
 * @typedef {{ name: string, all?: Partial<Facts>, members: Partial<Facts>[], endpoints?: object[],
 *   findings: string[][] }} Case
 */

const COMMITTED = 100_000;

/** @type {{ now: number, defaults: Facts, cases: Case[] }} */
const table = JSON.parse(readFileSync(new URL("../../../tools/status/tests/verdicts.json", import.meta.url), "utf8"));

/**
 * @param {Partial<Facts>[]} members
 * @param {Comparison} [comparison]
 */
function verdict(members, comparison) {
  const listed = members.map((own, index) => {
    const { state, learner, metrics, metrics_error, errors, version, ...numbers } = { ...table.defaults, ...own };
    const member = { id: BigInt(index + 1), name: `m${index + 1}`, urls: [], isLearner: learner, state };
    const status = decodeStatus({
      header: { member_id: `${member.id}`, revision: `${numbers.revision}` },
      leader: `${numbers.leader}`,
      raftIndex: `${COMMITTED}`,
      raftAppliedIndex: `${COMMITTED - numbers.lag}`,
      dbSize: `${numbers.file}`,
      dbSizeInUse: `${numbers.used}`,
      dbSizeQuota: `${numbers.quota}`,
      errors,
      version,
    });
    const reported = {
      status,
      metricsError: metrics_error,
      metrics: metrics ? new Metrics(metrics.join("\n")) : undefined,
    };
    return /** @type {Member} */ (state === "up" ? { ...member, ...reported } : member);
  });
  const cluster = assemble(listed[0].status ?? assert.fail("m1 is up"), listed, listed[0].metrics);
  return findings({ ...cluster, comparison }, [], table.now).map(({ tone, sentence, advice, commands = [] }) => [
    `${tone}: ${sentence}`,
    ...(advice ? [advice] : []),
    ...commands,
  ]);
}

test("the verdict is that of the table", () => {
  // The web UI gets the findings about endpoints from `keystead ui`.
  for (const { name, all, members, findings } of table.cases.filter(({ endpoints }) => !endpoints)) {
    assert.deepEqual(verdict(members.map((own) => ({ ...all, ...own }))), findings, name);
  }
});

test("a member that the browser cannot ask leaves the verdict open", () => {
  assert.deepEqual(verdict([{}, {}, { state: "unknown" }]), [["neutral: m1 leads; waiting for a response from m3."]]);
});

test("the verdict stays open until the endpoints were compared", () => {
  assert.deepEqual(verdict([{}], { timeMs: 1 }), [["neutral: m1 leads; the endpoints are being compared."]]);
});

test("a member that refuses keystead ui is reported once, with the cause", () => {
  /** @type {Comparison} */
  const comparison = {
    timeMs: 1,
    findings: [{ tone: "warning", sentence: "m2 does not respond.", advice: "Refused." }],
  };
  for (const state of /** @type {const} */ (["connected", "silent"])) {
    assert.deepEqual(verdict([{}, { state }], comparison), [["warning: m2 does not respond.", "Refused."]]);
  }
});
