// Checks how the counts of several members become the rates of the cluster.

import assert from "node:assert/strict";
import { test } from "node:test";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { addUp, leasesOf } = await import("../web/model/load.js");

test("a client's counts are added up, each over its member's own window", () => {
  const [client, path] = [{ host: "10.0.0.7", user: "billing" }, btoa("a/")];
  const { clients, paths } = addUp([
    {
      base: "m1",
      response: {
        window_ms: "5000",
        clients: [{ ...client, calls: "50", granted_leases: "2" }],
        paths: [{ path, reads: "50" }],
      },
    },
    {
      base: "m2",
      response: {
        window_ms: "10000",
        clients: [{ ...client, calls: "50", renewed_leases: "2" }, { host: "10.0.0.7" }],
        paths: [{ path, reads: "50" }],
      },
    },
  ]);
  const rows = clients.map((it) => [it.name.user, it.bases, it.calls, leasesOf(it)]);
  assert.deepEqual(rows, [
    ["billing", ["m1", "m2"], 15, 2],
    ["", ["m2"], 0, 0],
  ]);
  assert.deepEqual(paths, [{ path: "a/", reads: 15, writes: 0, bytes: 0 }]);
});
