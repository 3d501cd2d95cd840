// Checks what the web UI concludes from the responses to its calls. The server is a list of responses.

import assert from "node:assert/strict";
import { mock, test } from "node:test";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { call, LINK_EXPIRED, readContext } = await import("../web/api/gateway.js");
const { Write } = await import("../web/model/write.js");

/** @type {Response[]} */
const responses = [];
const fetched = mock.method(globalThis, "fetch", async () => responses.shift());

/** @param {bigint} lease */
const shown = (lease) => ({ key: "k", value: "old", lease, version: 1n, createRevision: 2n, modRevision: 2n });

/** The response to a write that finds these keys in its way. @param {object[]} kvs */
const conflict = (...kvs) => Response.json({ responses: [{ response_range: { kvs } }] });

test("a conflict warns if the value would get another lease", async () => {
  for (const { lease, now, expected } of [
    { lease: 10n, now: [{ key: "", lease: "10" }], expected: /^undefined$/ },
    { lease: 10n, now: [{ key: "", lease: "11" }], expected: /now has the lease 0{15}b/ },
    { lease: 0n, now: [{ key: "", lease: "11" }], expected: /now has the lease 0{15}b/ },
    { lease: 10n, now: [{ key: "" }], expected: /had the lease 0{15}a/ },
    { lease: 10n, now: [], expected: /had the lease 0{15}a/ },
  ]) {
    const write = new Write(shown(lease));
    responses.push(conflict(...now));
    assert.equal(await write.apply("k", "new"), false);
    assert.match(`${write.leaseWarning}`, expected);
  }
});

test("only the cluster's refusal is a lack of permission", async () => {
  for (const [body, expected] of Object.entries({
    '{"message":"etcdserver: permission denied"}': { kind: "denied" },
    "Open the link that keystead ui printed.": { kind: "unavailable", message: LINK_EXPIRED },
    "<h1>Forbidden</h1>": { kind: "refused" },
  })) {
    responses.push(new Response(body, { status: 403 }));
    await assert.rejects(call("kv/range", {}), expected);
  }
});

test("calls wait for each part of a response as long as the context says", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  responses.push(Response.json({ timeout_ms: 90_000 }));
  await readContext(new AbortController().signal);
  const { readable, writable } = new TextEncoderStream();
  const writer = writable.getWriter();
  responses.push(new Response(readable));
  const called = call("kv/range", {});
  const signal = fetched.mock.calls.at(-1)?.arguments[1]?.signal;
  for (const part of "{  ") {
    t.mock.timers.tick(90_999);
    await writer.write(part);
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.equal(signal?.aborted, false);
  t.mock.timers.tick(91_000);
  await writer.abort();
  await assert.rejects(called, { message: "the server did not respond in time" });
});
