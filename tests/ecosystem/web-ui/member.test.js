// What a member serves below /ui/.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { extname, join } from "node:path";
import { test } from "node:test";

import { Cluster } from "./cluster.js";
import { send } from "./requests.js";

const PAGE = join(import.meta.dirname, "../../../server/web-ui/web");
const TYPES = new Map([
  [".html", "text/html; charset=utf-8"],
  [".js", "text/javascript; charset=utf-8"],
  [".css", "text/css; charset=utf-8"],
  [".svg", "image/svg+xml"],
]);

test("a member serves the page", async (t) => {
  const cluster = await Cluster.start(t, "Keystead", { flags: ["--host-whitelist=127.0.0.1"] });
  assert.ok(cluster);
  const { url } = cluster.members[0];
  const link = `${url}/ui/`;

  await t.test("with every file as it is in the repository, under a strict policy", async () => {
    const paths = readdirSync(PAGE, { recursive: true, encoding: "utf8" });
    const files = paths.filter((path) => extname(path) && !path.endsWith(".d.ts"));
    assert.ok(files.includes("index.html"));
    for (const file of files) {
      const { status, headers, body } = await send(link, file);
      assert.deepEqual([status, headers["content-type"]], [200, TYPES.get(extname(file))], file);
      assert.ok(body === readFileSync(join(PAGE, file), "utf8"), `the binary has another ${file}`);
      assert.match(`${headers["content-security-policy"]}`, /^default-src 'none';.* trusted-types 'none';/);
      assert.equal(headers["x-content-type-options"], "nosniff");
    }
    assert.equal((await send(link, "missing.js")).status, 404);
    assert.equal((await send(link, "", { json: {} })).status, 405);
  });

  await t.test("without sending a cached file again", async () => {
    const script = readdirSync(PAGE).find((file) => file.endsWith(".js")) ?? assert.fail();
    const { etag } = (await send(link, script)).headers;
    /** @param {string} tags */
    const status = async (tags) => (await send(link, script, { headers: { "if-none-match": tags } })).status;
    assert.deepEqual([await status(`${etag}`), await status(`"a", W/${etag}`), await status('"a"')], [304, 304, 200]);
  });

  await t.test("with a redirect that keeps a proxy's prefix", async () => {
    assert.equal((await send(url, "/ui")).headers.location, "ui/");
  });

  await t.test("only for the allowed hosts", async () => {
    assert.equal((await send(link, "", { headers: { host: "other.example" } })).status, 421);
  });

  await t.test("without naming the members' hosts once there are users", async () => {
    /** @param {string} origin */
    async function assertOrigin(origin) {
      assert.deepEqual((await send(link, "context.json")).json().origins, [origin]);
      const policy = `${(await send(link, "")).headers["content-security-policy"]}`;
      assert.ok(policy.endsWith(`connect-src 'self' ${origin}`), policy);
    }
    await assertOrigin(url);
    await cluster.enableAuthentication();
    await assertOrigin(url.replace("127.0.0.1", "*"));
  });
});

for (const flag of ["--enable-ui=false", "--enable-grpc-gateway=false"]) {
  test(`a member with ${flag} has no page`, async (t) => {
    const cluster = await Cluster.start(t, "Keystead", { flags: [flag] });
    assert.ok(cluster);
    for (const path of ["/ui", "/ui/", "/ui/context.json"]) {
      assert.equal((await send(cluster.members[0].url, path)).status, 404, path);
    }
  });
}
