// Checks that long reads find each key once, and what they cost. The server is a sorted list that, like etcd, takes
// time for each key that it counts.

import assert from "node:assert/strict";
import { mock, test } from "node:test";

import { ALL_KEYS, decodeRange, prefixRange } from "../web/api/ranges.js";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { Pager } = await import("../web/api/pager.js");
const { directorySource } = await import("../web/model/tree.js");

const DIRECTORIES = 40;
const KEYS_PER_DIRECTORY = 2500;
const padded = (/** @type {number} */ number) => `${number}`.padStart(4, "0");
const keys = Array.from({ length: DIRECTORIES * KEYS_PER_DIRECTORY }, (_, index) => {
  return `app/${padded(Math.floor(index / KEYS_PER_DIRECTORY))}/${padded(index % KEYS_PER_DIRECTORY)}`;
});
keys.push("app/leaf", "\xff\xff");

const cost = { counted: 0, sent: 0 };

/** @param {{ key: string, range_end?: string, limit?: number, count_only?: boolean }} request */
function range(request) {
  const { start, end } = decodeRange(request);
  const found = keys.filter((key) => start <= key && key < end);
  const page = request.count_only ? [] : found.slice(0, request.limit);
  cost.counted += found.length;
  cost.sent += page.length;
  return { kvs: page.map((key) => ({ key: btoa(key) })), count: found.length, more: page.length < found.length };
}

mock.method(performance, "now", () => cost.counted / 1000);
mock.method(globalThis, "fetch", async (/** @type {string} */ url, /** @type {{ body: string }} */ { body }) => {
  if (url.endsWith("kv/range")) return Response.json(range(JSON.parse(body)));
  /** @type {{ request_range: { key: string } }[]} */
  const reads = JSON.parse(body).success;
  return Response.json({ responses: reads.map((read) => ({ response_range: range(read.request_range) })) });
});

const { signal } = new AbortController();

/** @param {Parameters<typeof directorySource>} directory */
function list(...directory) {
  return directorySource(...directory).load({ signal, previous: undefined, publish() {} });
}

test("a scan finds each key once, without counting the whole rest for each page", async () => {
  Object.assign(cost, { counted: 0, sent: 0 });
  const pager = new Pager([ALL_KEYS], "keys");
  const found = [];
  while (!pager.done) found.push(...(await pager.next(signal, 2000)).map(({ key }) => key));
  assert.equal(found.join(), keys.join());
  // Without a window, the 50 pages would count each key 25 times.
  assert.ok(cost.counted < 12 * keys.length, `the server counted ${cost.counted} keys`);
});

test("a directory is listed without reading the keys of its subdirectories", async () => {
  Object.assign(cost, { counted: 0, sent: 0 });
  const { children, rest } = await list([ALL_KEYS], "app/", "", () => 100);
  const directories = Array.from({ length: DIRECTORIES }, (_, index) => [`app/${padded(index)}/`, KEYS_PER_DIRECTORY]);
  assert.deepEqual(
    children.map((child) => [child.path, child.keys]),
    [...directories, ["app/leaf", undefined]],
  );
  assert.equal(rest, "none");
  assert.ok(cost.sent < 1000, `the server sent ${cost.sent} keys`);
});

test("a directory counts only the keys that the user may read", async () => {
  const { children } = await list([prefixRange("app/0001/00"), prefixRange("app/0002/")], "", "", () => 100);
  assert.deepEqual(children, [{ path: "app/", isDirectory: true, keys: 100 + KEYS_PER_DIRECTORY }]);
});
