// Checks how the web UI finds in the history when a client got its lock.

import assert from "node:assert/strict";
import { test } from "node:test";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { unblockingDeletion } = await import("../web/model/changes.js");

const entry = { key: "k", value: "", modRevision: 10n, lease: 0n, version: 1n, createRevision: 10n };

test("a client gets its lock when the last older rival leaves", () => {
  /** @param {string} key @param {bigint} createRevision @param {bigint} revision */
  const left = (key, createRevision, revision) => ({
    key,
    createRevision,
    revision,
    index: 0,
    isDeleted: true,
    lease: 1n,
    author: undefined,
  });
  const changes = [left("l/young", 11n, 23n), left("l/read/a", 4n, 22n), left("l/write/b", 3n, 21n)];
  /** @param {"exclusive" | "read" | number} sharing @param {number} ahead */
  const turn = (sharing, ahead) => unblockingDeletion({ name: "l", sharing, entry }, ahead, changes)?.revision;
  assert.deepEqual([turn("exclusive", 0), turn("read", 0)], [22n, 21n]);
  assert.deepEqual([turn(2, 0), turn(2, 1), turn(3, 0)], [21n, 22n, undefined]);
});
