// Checks what the web UI concludes from stored keys.

import assert from "node:assert/strict";
import { test } from "node:test";

import { END, merged, prefixRange, within } from "../web/api/ranges.js";
import { hostMarksOf, registrations, servicesOf } from "../web/model/services.js";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { CONTENDERS, lockOf, queuesOf } = await import("../web/model/locks.js");

/** @import { Kind } from "../web/model/mirror.js" */

/**
 * Decodes keys that were created in this order, from revision 1.
 * @template T
 * @param {Kind<T>} kind
 * @param {[key: string, lease: number, value?: object | string][]} stored
 */
function decoded(kind, stored) {
  return stored.flatMap(([key, id, content = ""], index) => {
    const [lease, revision] = [BigInt(id), BigInt(index + 1)];
    const value = typeof content === "string" ? content : JSON.stringify(content);
    const entry = { key, value, lease, version: 1n, createRevision: revision, modRevision: revision };
    return (kind.mayBe(key, lease) ? kind.decode(entry) : undefined) ?? [];
  });
}

test("permissions are merged, and reads are cut to them", () => {
  const readable = merged([prefixRange("b"), { start: "a", end: "b" }, prefixRange("bb"), prefixRange("\xff")]);
  assert.deepEqual(readable, [
    { start: "a", end: "c" },
    { start: "\xff", end: END },
  ]);
  assert.deepEqual(within(readable, prefixRange("a\xff")), [{ start: "a\xff", end: "b" }]);
  assert.deepEqual(within(readable, prefixRange("c")), []);
});

test("the oldest keys of a queue hold it, as far as its kind allows", () => {
  const shared = (/** @type {unknown} */ sharing) => ({ host: "h", program: "p", pid: 1, since: 1, sharing });
  const contenders = decoded(CONTENDERS, [
    ["lock/b", 11],
    ["lock/a-2", 10, shared(undefined)],
    ["lock/c", 10],
    ["rw/read/a", 10, shared("read")],
    ["rw/read/1766605233", 11],
    ["rw/write/c", 12, shared("write")],
    ["rw/read/d", 13, shared("read")],
    ["two/a", 10, shared({ permits: 2 })],
    ["two/b", 11, shared({ permits: 2 })],
    ["two/c", 12, shared({ permits: 2 })],
    ["vote/a", 10, "10.0.0.1:80"],
  ]);
  const listed = queuesOf(contenders).map(([name, queue]) => {
    const { type, holders, waiters } = lockOf(name, queue, []);
    const [held, waiting] = [holders, waiters].map((clients) => clients.map(({ entry }) => entry.createRevision));
    return `${type} ${name}: ${held} | ${waiting}`;
  });
  const expected = ["Lock lock: 1 | 2", "Reader-writer lock rw: 4,5 | 6,7", "Semaphore of 2 two: 8,9 | 10"];
  assert.deepEqual(listed, [...expected, "Election vote: 11 | "]);
});

test("a client waits for every older key below the name of its lock", () => {
  const keys = decoded({ mayBe: () => true, decode: (entry) => entry }, [
    ["lock/note", 0],
    ["locked", 0],
    ["lock/inner/c", 12],
    ["lock/d", 13],
    ["lock/a", 10],
    ["lock/b", 11],
    ["lock/later", 0],
  ]);
  // The client with the lease 13 has left since the oldest keys were read.
  const queue = keys.slice(4, 6).flatMap((entry) => CONTENDERS.decode(entry) ?? []);
  const { holders, waiters, obstacles } = lockOf("lock", queue, keys);
  const names = (/** @type {typeof keys} */ entries) => entries.map(({ key }) => key).join();
  assert.deepEqual(holders, []);
  assert.equal(names(obstacles), "lock/note,lock/inner/c");
  assert.deepEqual(
    waiters.map(({ blockers }) => names(blockers)),
    ["lock/inner/c", "lock/a"],
  );
});

test("an address counts once, and fails only without a healthy registration", () => {
  const failing = (/** @type {string} */ Address) => ({ Op: "failing", Address, Reason: "refused" });
  const all = decoded(registrations(false), [
    ["api/a:1", 1, { Addr: "a:1", Metadata: { zone: "old" } }],
    ["api/a:1#2", 2, { Addr: "a:1", Metadata: { zone: "new" } }],
    ["api#failing/a:1#3", 3, failing("a:1")],
    ["api#failing/b:1#4", 4, failing("b:1")],
    ["db/unix:///run/db", 5, { Addr: "unix:///run/db" }],
    ["go/any-name", 6, { Addr: "c:1" }],
    ["other/key", 7, { Address: "d:1" }],
  ]);
  const listed = servicesOf(all).flatMap(({ name, endpoints }) =>
    endpoints.map(({ address, failure, metadata }) => `${name} ${address} ${failure?.reason ?? metadata}`.trim()),
  );
  assert.deepEqual(listed, ["api b:1 refused", "api a:1 zone: new", "db unix:///run/db", "go c:1"]);
});

test("maintenance shows before a failure, and also for an instance that is stopped", () => {
  const all = decoded(registrations(false), [
    ["s/api#failing/a:1#1", 1, { Op: "failing", Address: "a:1", Reason: "in maintenance: kernel", Maintenance: true }],
    ["s/api#failing/a:1#2", 2, { Op: "failing", Address: "a:1", Reason: "refused" }],
    ["s/api/b:1#maintenance", 3, { Op: "maintenance", Address: "b:1", Reason: "disk" }],
    ["s/#maintenance/a", 4, { Op: "maintenance", Host: "a", Reason: "kernel" }],
  ]);
  const [{ name, endpoints, inMaintenance }, ...others] = servicesOf(all);
  assert.deepEqual([name, inMaintenance, others], ["s/api", 2, []]);
  assert.equal(endpoints.map(({ failure }) => failure?.reason).join(), "kernel,disk");
  assert.deepEqual(
    hostMarksOf(all).map(({ prefix, host, reason }) => [prefix, host, reason]),
    [["s/", "a", "kernel"]],
  );
  for (const key of ["s/api/b:1#maintenance", "s/#maintenance/a", "s/api#failing/b:1#parked-b"]) {
    assert.ok(registrations(false).mayBe(key, 0n), key);
  }
});
