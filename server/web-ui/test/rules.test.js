// Checks the rules that the web UI shares with Rust against their tables. The Rust test of each table explains it.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { mock, test } from "node:test";

import { ALL_KEYS, decodeRange } from "../web/api/ranges.js";
import { hostMarksOf, REGISTRATIONS, servicesOf } from "../web/model/services.js";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { writeAllIfUnchanged } = await import("../web/api/kv.js");
const { DEFAULT_GRACE_TTLS, readTtl, takeAway } = await import("../web/model/handover.js");
const { readJob, standingOf } = await import("../web/model/jobs.js");
const { addUp, leasesOf } = await import("../web/model/load.js");
const { CONTENDERS, lockOf, queuesOf } = await import("../web/model/locks.js");
const { mirrorSource, selected } = await import("../web/model/mirror.js");
const { stepOf } = await import("../web/model/undo.js");

/** @param {string} path @returns {any[]} */
const table = (path) => JSON.parse(readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8"));

/** @param {string} key @param {object | string} content @param {number} revision */
function stored(key, content, revision, lease = 0n) {
  const value = typeof content === "string" ? content : JSON.stringify(content);
  return { key, value, lease, version: 1n, createRevision: BigInt(revision), modRevision: BigInt(revision) };
}

/** The server of the running test. A response with a message is an error. @type {(path: string, request: any) => object} */
let serve;
mock.method(globalThis, "fetch", async (/** @type {string} */ url, /** @type {{ body: string }} */ { body }) => {
  const response = serve(url.replace("../v3/", ""), JSON.parse(body));
  return Response.json(response, { status: "message" in response ? 400 : 200 });
});

/**
 * Searches a store with these keys, as a view does.
 * @template T
 * @param {ReturnType<typeof stored>[]} entries
 * @param {string} prefix
 * @param {import("../web/model/mirror.js").Kind<T>} kind
 */
async function find(entries, prefix, kind) {
  const read = (/** @type {object} */ request) => {
    const { start, end } = decodeRange(request);
    const kvs = entries
      .filter(({ key }) => start <= key && key < end)
      .map((it) => ({
        key: btoa(it.key),
        value: btoa(it.value),
        lease: `${it.lease}`,
        version: 1,
        create_revision: `${it.createRevision}`,
        mod_revision: `${it.modRevision}`,
      }));
    return { kvs, count: kvs.length };
  };
  serve = (path, request) =>
    path === "kv/range"
      ? read(request)
      : { responses: request.success?.map((/** @type {any} */ op) => ({ response_range: read(op.request_range) })) };
  const feed = { signal: new AbortController().signal, previous: undefined, publish() {} };
  const mirror = await mirrorSource([ALL_KEYS], prefix, kind).load(feed);
  return { all: mirror.entries, items: selected(mirror, prefix, kind) };
}

test("an undo is planned and written as by keystead undo", async () => {
  for (const row of table("tools/history/tests/undo.json")) {
    const [before, after, now] = [row.before, row.after, row.now].map(
      (it) => it && stored("k", it[0], it[1], BigInt(it[2])),
    );
    const step = stepOf(row.key ?? "k", before, after, now);
    let plan = step?.action ?? "unchanged";
    serve = (_, { compare: [{ mod_revision }], success: [{ request_put: put }] }) => {
      plan += `: ${put ? `put ${atob(put.value)}` : "delete"} if modified at ${mod_revision}`;
      return {};
    };
    if (step && !["later", "leased", "work"].includes(step.action)) await writeAllIfUnchanged([step]);
    assert.equal(plan, row.plan, JSON.stringify(row));
  }
});

test("a lock is taken away as by the Rust client", async () => {
  for (const row of table("client/tests/handovers.json")) {
    /** @type {string[]} */
    const writes = [];
    const hex = (/** @type {string} */ id) => BigInt(id).toString(16);
    serve = (path, { ID, TTL, compare, success }) => {
      if (path === "lease/grant") {
        writes.push(`grant ${hex(ID)} ${TTL}`);
        return row.earlier ? { message: "etcdserver: lease already exists" } : { TTL };
      }
      if (path === "lease/keepalive") writes.push(`renew ${hex(ID)}`);
      for (const { key, lease, ignore_value } of (success ?? []).map((/** @type {any} */ op) => op.request_put)) {
        assert.ok(ignore_value);
        writes.push(`move ${atob(key)} to ${hex(lease)} if created at ${compare[0].create_revision}`);
      }
      return { grantedTTL: 10, result: { TTL: row.earlier }, succeeded: !row.released };
    };
    const holder = stored("x/2a", "", 5, 0x2an);
    const secs = await takeAway(holder, row.grace ?? DEFAULT_GRACE_TTLS * (await readTtl(holder)));
    assert.deepEqual([secs, writes], [row.secs, row.writes]);
  }
});

test("locks are listed as by the Rust client", async () => {
  for (const { name, keys, prefix = "", locks } of table("client/tests/locks.json")) {
    const entries = [...keys].map(([key, lease, value], at) => stored(key, value, at + 1, BigInt(`0x${lease}`)));
    const { all, items } = await find(entries, prefix, CONTENDERS);
    const listed = queuesOf(items).map(([name, queue]) => {
      const { holders, waiters, obstacles } = lockOf(name, queue, entries, all);
      const tokens = [holders, waiters].map((clients) => `[${clients.map(({ entry }) => entry.createRevision)}]`);
      return [name, ...tokens, ...obstacles.map(({ key }) => key)].join(" ");
    });
    assert.deepEqual(listed, locks, name);
  }
});

test("services are listed as by the Rust client", async () => {
  for (const { name, keys, listed } of table("client/tests/services.json")) {
    const entries = [...keys].map(([key, value], at) => stored(key, value, at + 1));
    const { items: all } = await find(entries, "", REGISTRATIONS);
    const endpoints = servicesOf(all).flatMap((service) => service.endpoints);
    const lines = endpoints.map(({ service, address, failure, inMaintenance, metadata }) => {
      const state = inMaintenance ? "maintenance" : failure ? "failing" : "healthy";
      return `${service} ${address} ${state} ${failure?.reason ?? metadata}`.trim();
    });
    const hosts = hostMarksOf(all).map(({ prefix, host, reason }) => `host ${prefix} ${host} ${reason}`);
    assert.deepEqual([...lines, ...hosts].sort(), listed, name);
  }
});

/** @param {import("../web/model/jobs.js").Job} job @param {number} nowSecs */
function describeJob(job, nowSecs) {
  const { result } = job;
  const { newest, dueSecs, isOverdue } = standingOf(job, nowSecs);
  const state = result ? `exit ${result.exitCode} after ${result.tookSecs} s: ${result.output}` : job.state;
  return [
    `${job.process.host} ${job.cron ?? `every ${job.everySecs}`}: ${state}`,
    ...job.skippedSecs.map((tick) => `skipped ${tick}`),
    ...(newest ? [`newest ${newest.tickSecs} ${newest.hasFailed ? "failed" : "succeeded"}`] : []),
    `${isOverdue ? "overdue" : "due"} ${dueSecs}`,
  ].join(", ");
}

test("jobs are listed as by the Rust client", async () => {
  for (const { record, alive, now = 0, listed } of table("client/tests/jobs.json")) {
    serve = () => ({ TTL: alive ? 1 : -1 });
    const job = await readJob(stored("k", record, 1), "", true, new AbortController().signal);
    assert.equal(job ? describeJob(job, now) : null, listed);
  }
});

test("the load is added up as by keystead top", () => {
  for (const { members, rates } of table("tools/top/tests/load.json")) {
    for (const counts of [...members].flatMap(({ paths }) => paths)) counts.path = btoa(counts.path);
    const { clients, paths } = addUp([...members].map((response, at) => ({ base: `m${at + 1}`, response })));
    const lines = [
      ...clients.map(
        (it) => `${it.name.user} at ${it.bases}: ${it.calls} calls, ${it.watches} watches, ${leasesOf(it)} leases`,
      ),
      ...paths.map(({ path, reads, writes }) => `${path}: ${reads} reads, ${writes} writes`),
    ];
    assert.deepEqual(lines, rates);
  }
});
