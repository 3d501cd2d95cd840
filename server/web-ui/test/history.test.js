// Checks what the web UI concludes from the history: the steps of an undo, and when a client got its lock.

import assert from "node:assert/strict";
import { test } from "node:test";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { unblockingDeletion } = await import("../web/model/changes.js");
const { stepOf } = await import("../web/model/undo.js");

/** @param {string} value @param {bigint} modRevision */
const entry = (value, modRevision, lease = 0n) => ({
  key: "k",
  value,
  modRevision,
  lease,
  version: 1n,
  createRevision: modRevision,
});

test("an undo changes only keys that are as the revision left them, and have no lease", () => {
  const [old, made, later] = [entry("old", 2n), entry("made", 5n), entry("later", 7n)];
  for (const { states, expected } of [
    { states: [old, made, made], expected: "update" },
    { states: [old, made, entry("made", 8n)], expected: "update" },
    { states: [undefined, made, made], expected: "delete" },
    { states: [old, undefined, undefined], expected: "create" },
    { states: [old, made, later], expected: "later" },
    { states: [old, made, undefined], expected: "later" },
    { states: [old, undefined, later], expected: "later" },
    { states: [entry("old", 2n, 9n), undefined, undefined], expected: "leased" },
    { states: [old, made, entry("old", 8n)], expected: undefined },
    { states: [old, old, later], expected: undefined },
  ]) {
    assert.equal(stepOf("k", states[0], states[1], states[2])?.action, expected);
  }
});

test("a client gets its lock when the last older rival leaves", () => {
  /** @param {string} key @param {bigint} createRevision @param {bigint} revision */
  const left = (key, createRevision, revision) => ({
    key,
    createRevision,
    revision,
    isDeleted: true,
    lease: 1n,
    author: undefined,
  });
  const changes = [left("l/young", 11n, 23n), left("l/read/a", 4n, 22n), left("l/write/b", 3n, 21n)];
  /** @param {"exclusive" | "read" | number} sharing @param {number} ahead */
  const turn = (sharing, ahead) =>
    unblockingDeletion({ name: "l", sharing, entry: entry("", 10n) }, ahead, changes)?.revision;
  assert.deepEqual([turn("exclusive", 0), turn("read", 0)], [22n, 21n]);
  assert.deepEqual([turn(2, 0), turn(2, 1), turn(3, 0)], [21n, 22n, undefined]);
});
