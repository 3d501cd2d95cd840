// Checks the rules about stored keys that only the web UI has. `rules.test.js` checks those that Rust has too.

import assert from "node:assert/strict";
import { test } from "node:test";

import { END, merged, prefixRange, within } from "../web/api/ranges.js";
import { REGISTRATIONS, servicesOf } from "../web/model/services.js";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { CONTENDERS, lockOf } = await import("../web/model/locks.js");
const { stepOf } = await import("../web/model/undo.js");

/** @param {string} key @param {bigint} lease Also its revision. @param {object | string} content */
function stored(key, lease, content = "") {
  const value = typeof content === "string" ? content : JSON.stringify(content);
  return { key, value, lease, version: 1n, createRevision: lease, modRevision: lease };
}

/** @param {ReturnType<typeof stored>[]} entries @param {ReturnType<typeof stored>[]} oldestKeys */
function lock(entries, oldestKeys = []) {
  const queue = entries.flatMap((entry) => CONTENDERS.decode(entry) ?? []);
  return lockOf("x", queue, oldestKeys, new Map(queue.map((it) => [it.entry.key, it])));
}

const shared = (/** @type {unknown} */ sharing) => ({ host: "h", program: "p", pid: 1, since: 1, sharing });

test("permissions are merged, and reads are limited to them", () => {
  const readable = merged([prefixRange("b"), { start: "a", end: "b" }, prefixRange("bb"), prefixRange("\xff")]);
  assert.deepEqual(readable, [
    { start: "a", end: "c" },
    { start: "\xff", end: END },
  ]);
  assert.deepEqual(within(readable, prefixRange("a\xff")), [{ start: "a\xff", end: "b" }]);
  assert.deepEqual(within(readable, prefixRange("c")), []);
});

test("the oldest client determines the type of a lock", () => {
  const first = [stored("x/1", 1n), stored("x/1", 1n, "a:1"), stored("x/1", 1n, shared({ permits: 2 }))];
  const types = [...first, stored("x/read/1", 1n, shared("read"))].map((entry) => lock([entry]).type);
  assert.deepEqual(types, ["Lock", "Election", "Semaphore of 2", "Reader-writer lock"]);
});

test("a waiter's blockers are keys that keep it waiting, and no client that has left", () => {
  const blockers = (/** @type {ReturnType<typeof lock>} */ { waiters }) =>
    waiters.map((waiter) => waiter.blockers.map(({ key }) => key).join());
  const keys = [stored("x/inner/1", 1n), stored("x/2", 2n), stored("x/3", 3n), stored("x/4", 4n)];
  assert.deepEqual(blockers(lock(keys.slice(2), keys)), ["x/inner/1", "x/3"]);
  const semaphore = [2, 5, 5, 5].map((permits, at) => stored(`x/${at + 1}`, BigInt(at + 1), shared({ permits })));
  assert.deepEqual(blockers(lock(semaphore)), ["x/1,x/2", "x/1,x/2,x/3"]);
});

test("an undo on etcd skips a key that the revision did not change", () => {
  const old = stored("k", 0n, "old");
  assert.equal(stepOf("k", old, old, stored("k", 0n, "later")), undefined);
});

test("marks are read although they have no lease, and failures are listed first", () => {
  const { mayBe, decode } = REGISTRATIONS;
  for (const key of ["s/b:1#maintenance", "s/#maintenance/a", "s#failing/b:1#parked-b"]) assert.ok(mayBe(key, 0n), key);
  const keys = [
    stored("a/a:1", 1n, { Addr: "a:1" }),
    stored("b/a:1", 2n, { Addr: "a:1" }),
    stored("b/b:1#maintenance", 0n, { Op: "maintenance", Address: "b:1", Reason: "", Since: 1 }),
  ];
  const services = servicesOf(keys.flatMap((entry) => decode(entry) ?? []));
  const listed = services.map((it) => `${it.name} ${it.inMaintenance} ${it.endpoints.map(({ address }) => address)}`);
  assert.deepEqual(listed, ["b 1 b:1,a:1", "a 0 a:1"]);
});
