// What `keystead ui` passes on and what it refuses, whatever a page sends.

import assert from "node:assert/strict";
import { test } from "node:test";

import { freePort } from "../../support/testbed/testbed.js";
import { Cluster, KINDS } from "./cluster.js";
import { KEYSTEAD, Program, eventually } from "./programs.js";
import { HANDSHAKE, send, sendOnce } from "./requests.js";

const READ = { json: { key: btoa("color") } };
const PUT = { request_put: { key: btoa("color"), value: btoa("red") } };

test("keystead ui guards its credentials", async (t) => {
  const cluster = await Cluster.start(t, "Keystead");
  assert.ok(cluster);
  await cluster.put("color", "blue");
  const [link, changing] = [await cluster.ui(), await cluster.ui("--allow-changes")];

  await t.test("with a secret of its own", async () => {
    assert.match(link, /^http:\/\/127\.0\.0\.1:\d+\/[\w-]{24}\/ui\/$/);
    for (const path of ["/", "/ui/", new URL(changing).pathname]) {
      assert.equal((await send(link, path)).status, 403, path);
    }
    assert.equal((await send(link, "/v3/kv/range", READ)).status, 403);
    const { status, headers } = await send(link, "");
    assert.deepEqual([status, headers["referrer-policy"], headers["set-cookie"]], [200, "same-origin", undefined]);
  });

  await t.test("from other hosts and origins", async () => {
    /** @param {Record<string, string>} headers */
    const statuses = async (headers) => [
      (await send(link, "../v3/kv/range", { ...READ, headers })).status,
      (await send(link, "../v3/watch", { headers: { ...HANDSHAKE, ...headers } })).status,
    ];
    assert.deepEqual(await statuses({ origin: new URL(link).origin }), [200, 101]);
    assert.deepEqual(await statuses({ origin: new URL(changing).origin }), [403, 403]);
    assert.deepEqual(await statuses({ host: "other.example" }), [403, 403]);
  });

  await t.test("from calls that the page does not make", async () => {
    const [{ ID }] = (await send(link, "../v3/cluster/member/list", { json: {} })).json().members;
    for (const path of [
      "v3/kv/put",
      "v3/lease/revoke",
      "v3/auth/enable",
      "v3/maintenance/snapshot",
      `members/${ID}/v3/kv/txn`,
    ]) {
      assert.equal((await send(changing, `../${path}`, READ)).status, 404, path);
    }
    for (const path of ["debug/vars", `members/${ID}/debug/vars`, "members/1/metrics"]) {
      assert.equal((await send(changing, `../${path}`)).status, 404, path);
    }
    assert.equal((await send(link, "../v3/kv/range", { json: { key: 7 } })).status, 400);
  });

  await t.test("from changes, unless they are allowed", async () => {
    const change = { json: { success: [{ request_txn: { success: [PUT] } }] } };
    const refused = await send(link, "../v3/kv/txn", change);
    assert.deepEqual([refused.status, refused.json().code], [403, 7]);
    assert.match(refused.json().message, /--allow-changes/);
    assert.equal(await cluster.value("color"), "blue");
    assert.equal((await send(link, "../v3/kv/txn", { json: { success: [{ request_range: READ.json }] } })).status, 200);
    assert.equal((await send(changing, "../v3/kv/txn", change)).status, 200);
    assert.equal(await cluster.value("color"), "red");
  });

  await t.test("and says why it cannot start", async () => {
    const { port } = new URL(link);
    await assert.rejects(cluster.run("ui", `--port=${port}`), new RegExp(`cannot listen on 127.0.0.1:${port}`));
    const nobody = new Program(t, KEYSTEAD, ["ui", `--endpoints=127.0.0.1:${await freePort()}`]);
    await assert.rejects(nobody.output(), /connect to 127.0.0.1/);
  });
});

for (const kind of KINDS) {
  test(`keystead ui lends a password, or passes on the page's login: ${kind}`, async (t) => {
    const cluster = await Cluster.start(t, kind);
    if (!cluster) return;
    await cluster.enableAuthentication();
    await assert.rejects(cluster.run("ui", "--user=root:wrong"), /authentication failed/);

    const open = { json: { key: btoa("open/a") } };
    const renewing = await cluster.ui("--user=reader:secret");
    assert.deepEqual((await send(renewing, "context.json")).json().lent, { by: "password", user: "reader" });
    assert.equal((await send(renewing, "../v3/kv/range", open)).status, 200);
    await cluster.expireReaderTokens();
    assert.equal((await send(renewing, "../v3/kv/range", open)).status, 200);

    const plain = await cluster.ui("--user=");
    assert.match((await send(plain, "../v3/kv/range", READ)).json().message, /user name is empty/);
    const login = await send(plain, "../v3/auth/authenticate", { json: { name: "reader", password: "secret" } });
    const headers = { authorization: login.json().token };
    for (const link of [plain, await cluster.ui()]) {
      assert.equal((await send(link, "../v3/kv/range", { ...open, headers })).status, 200);
      assert.equal((await send(link, "../v3/kv/range", { ...READ, headers })).status, 403);
    }
  });

  test(`keystead ui reaches every member with a client certificate, and fails over: ${kind}`, async (t) => {
    const cluster = await Cluster.start(t, kind, { size: 3, tls: "mutual" });
    if (!cluster) return;
    await cluster.enableAuthentication();
    const [first, second] = cluster.members;
    const link = await cluster.ui(`--endpoints=${first.url},${second.url}`);
    const { lent, timeout_ms } = (await send(link, "context.json")).json();
    assert.deepEqual([lent, timeout_ms], [{ by: "certificate", user: "root" }, 60_000]);

    /** @type {{ ID: string, name: string }[]} */
    const members = (await send(link, "../v3/cluster/member/list", { json: {} })).json().members;
    /** @param {string} id */
    const status = (id) => sendOnce(link, `../members/${id}/v3/maintenance/status`, { json: {} });
    assert.equal(members.length, 3);
    for (const { ID } of members) {
      await eventually(async () => {
        assert.equal((await status(ID)).json().header.member_id, ID);
        const metrics = await send(link, `../members/${ID}/metrics`);
        assert.ok(metrics.body.includes(`etcd_server_id{server_id="${BigInt(ID).toString(16)}"} 1`));
      });
    }

    const verdict = await cluster.insist("status", `--endpoints=${first.url}`);
    assert.equal(verdict.match(new RegExp(` up .* ${kind} \\d`, "g"))?.length, 3, verdict);

    // One of the two has the connection when it is killed.
    for (const member of [first, second]) {
      const { ID } = members.find(({ name }) => name === member.name) ?? assert.fail();
      await member.kill();
      await eventually(async () => assert.equal((await send(link, "../v3/kv/range", READ)).status, 200));
      await eventually(async () => assert.equal((await status(ID)).json().code, 14));
      await cluster.launch();
      await eventually(async () => assert.equal((await status(ID)).json().header.member_id, ID));
    }
  });
}
