// The page as people use it. All scenarios are in one file, so that they share one browser.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { COMMAND, COMMAND_ON_ETCD, MEMBER, allowChanges, confirm, goTo, logIn, press } from "./browser.js";
import { region, scenario, settle, shows } from "./browser.js";
import { freePort } from "../../support/testbed/testbed.js";
import { Cluster } from "./cluster.js";
import { Program, eventually, findProgram, skip } from "./programs.js";
import { send } from "./requests.js";

/** @import { Page } from "playwright-core" */

/** Leases that outlast any test. */
const TTL = "--ttl=3600";
const MARKUP = `<script>alert(1)</script><img src=x onerror=alert(2)>`;

/** @param {Page} page */
const health = (page) => page.getByRole("status", { name: "Health" });
/** @param {Page} page @param {string} name */
const memberRow = (page, name) => page.getByRole("row", { name: new RegExp(`^(Member )?${name} `) });

scenario("every view works, empty and full, and shows markup as text", {}, async (visit) => {
  const { cluster } = visit;
  const views = {
    Keys: ["There are no keys", MARKUP.split("/")[0]],
    Locks: ["No lock is held", MARKUP],
    Services: ["No service is registered", MARKUP],
    Jobs: ["No job has run", MARKUP],
    Leases: ["There are no leases", MARKUP],
    Users: ["There are no users", MARKUP],
  };
  const page = await visit.open("");
  await shows(health(page), "The cluster is healthy");
  for (const [view, [empty]] of Object.entries(views)) {
    await goTo(page, view);
    await shows(page.getByRole("main"), empty);
  }

  await cluster.put(MARKUP, "first");
  await cluster.put(MARKUP, MARKUP);
  await cluster.command("lock", TTL, MARKUP).firstLine();
  await cluster.put("services/api/10.0.0.1:80", JSON.stringify({ Op: 0, Addr: "10.0.0.1:80", Metadata: MARKUP }));
  await cluster.insist("once", "--every=1h", MARKUP, "--", "echo", MARKUP);
  await cluster.ensure("role", "add", MARKUP);
  for (const [view, [, full]] of Object.entries(views)) {
    await goTo(page, view);
    await shows(page.getByRole("main"), full);
  }

  await goTo(page, "Keys");
  await page.getByRole("searchbox").fill("onerror");
  await page.getByRole("list", { name: "Matches" }).getByRole("link", { name: MARKUP, exact: true }).click();
  await shows(region(page, "Key").locator("pre, .code"), MARKUP);
  await page.getByRole("link", { name: "History" }).click();
  await shows(page.getByRole("list", { name: "History" }), MARKUP);
  assert.equal(await page.getByRole("main").locator("script, img").count(), 0);
  await page.reload();
  await shows(page.getByRole("list", { name: "History" }), "first");
});

scenario("an instance goes into maintenance and returns", {}, async (visit) => {
  const { cluster } = visit;
  const page = await visit.open("services");
  const row = page.getByRole("row").filter({ hasText: "10.0.0.1:80" });
  await cluster.insist("maintenance", "start", "--host=idle.example", "--force", "--reason=new kernel");
  await shows(page.getByRole("row").filter({ hasText: "idle.example" }), "new kernel");
  cluster.command("register", TTL, "services/api", "10.0.0.1:80");
  await shows(row, "Healthy");
  await cluster.insist("maintenance", "start", "--host=10.0.0.1", "--reason", MARKUP);
  await shows(row, MARKUP);
  await shows(page.getByRole("main"), "0 of 1 healthy, 1 in maintenance");
  await cluster.insist("maintenance", "end", "--host=10.0.0.1");
  await shows(row, "Healthy");
});

scenario("a lock changes hands", {}, async (visit) => {
  const { cluster } = visit;
  const page = await visit.open("locks");
  const row = (/** @type {Program} */ { child }) => page.getByRole("row").filter({ hasText: `pid ${child.pid}` });
  const first = cluster.command("lock", TTL, "locks/report");
  await shows(row(first), "Holder");
  const second = cluster.command("lock", TTL, "locks/report");
  await shows(row(second), "Waiting");

  await first.stop("SIGINT");
  const [key] = JSON.parse(await cluster.insist("get", await second.firstLine(), "--write-out=json")).kvs;
  await shows(row(second), "Holder");
  await row(second).getByText(`${key.create_revision}`, { exact: true }).waitFor();
  assert.equal(await row(first).count(), 0);
  if (cluster.kind === "Keystead")
    await row(second)
      .getByTitle(/^Since /)
      .waitFor();
});

scenario("Release tells a holder, and one that does not listen keeps the lock for its time", {}, async (visit) => {
  const { cluster } = visit;
  const page = await visit.open("locks");
  const row = (/** @type {Program} */ { child }) => page.getByRole("row").filter({ hasText: `pid ${child.pid}` });
  const first = cluster.command("lock", TTL, "report");
  await shows(row(first), "Holder");
  const lease = await cluster.grant();
  await cluster.ensure("put", `report/${BigInt(`0x${lease}`).toString(16)}`, "", `--lease=${lease}`);
  const unnamed = page.getByRole("row").filter({ hasText: "Unnamed client" });
  await shows(unnamed, "Waiting");

  await allowChanges(page);
  await press(page, "Release");
  await confirm(page, "Notify the holder");
  await shows(unnamed, "Holder");

  await press(page, "Release");
  await page.getByLabel("Grace period in seconds").fill("600");
  await shows(page.getByRole("dialog"), "needs up to 1 h");
  await confirm(page, "Notify the holder");
  await shows(unnamed, "Releasing");
  assert.match(await cluster.insist("lock", "--list"), /^report, releasing/);
});

scenario("a key blocks a lock, and Remove spares a client that got it meanwhile", { inShortRun: 1 }, async (visit) => {
  const { cluster } = visit;
  const lease = await cluster.grant();
  const key = `report/${BigInt(`0x${lease}`).toString(16)}`;
  await cluster.put("report/note", "text");
  await cluster.ensure("put", key, "", `--lease=${lease}`);
  const page = await visit.open("locks");
  await shows(region(page, "report"), /report\/note belongs to no client.*Waiting, no. 1/);

  await allowChanges(page);
  await press(page, "Remove");
  await cluster.ensure("del", "report/note");
  await confirm(page, "Delete 1 key");
  await shows(page.getByRole("dialog"), "The queue has moved");
  await shows(region(page, "report"), "Holder");
});

scenario("members die, and the page heals without a reload", { size: 3, failsRequests: true }, async (visit) => {
  const { cluster } = visit;
  const last = cluster.members[2];
  const page = await visit.open("cluster");
  await shows(health(page), "all 3 members are up");
  await shows(memberRow(page, last.name), /\d+\.\d+\.\d+.*\d entr/);

  await last.kill();
  await shows(health(page), `${last.name} is down`);

  await cluster.put("color", "red");
  await page.evaluate(() => (location.hash = "#/keys?key=color"));
  await shows(region(page, "Key"), "red");
  await Promise.all(cluster.members.map((member) => member.kill()));
  await shows(page.getByRole("alert"), "Connection lost");

  await cluster.launch();
  await cluster.put("color", "green");
  await shows(region(page, "Key"), "green");
  await goTo(page, "Cluster");
  await shows(health(page), "all 3 members are up");
  await page.getByRole("alert").first().waitFor({ state: "hidden" });
});

scenario(
  "without a quorum, views show what the member has",
  { size: 2, inShortRun: 1, failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    const lease = await cluster.grant();
    await cluster.ensure("put", `report/${BigInt(`0x${lease}`).toString(16)}`, "", `--lease=${lease}`);
    await cluster.put(
      "__jobs/nightly",
      JSON.stringify({ host: "h", program: "p", pid: 1, since: 1, every_secs: 60, alive: 7 }),
    );
    await cluster.members[1].kill();
    const page = await visit.open("cluster");
    await shows(health(page), /There is no leader.*m2 is down, and a quorum needs 2/);
    for (const [view, text] of Object.entries({
      Locks: "Holder",
      Jobs: "whether it still runs",
      Leases: /Unknown.*report/,
      Users: "only the leader",
    })) {
      await goTo(page, view);
      await shows(page.getByRole("main"), text);
      await shows(page.getByRole("alert"), "knows no leader");
    }
  },
);

scenario(
  "without a quorum, a lent password fails with its cause",
  { ways: [COMMAND, COMMAND_ON_ETCD], size: 2, inShortRun: 0, failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    await cluster.enableAuthentication();
    await cluster.members[1].kill();
    await eventually(() => assert.rejects(cluster.run("get", "k", "--command-timeout=2s"), /no leader/));
    const command = cluster.command("ui");
    const page = await visit.openAt(await command.firstLine());
    await shows(page.getByRole("alert"), "There is no leader, so logins");
    assert.match(command.stderr, /the login fails: etcdserver: no leader/);
  },
);

scenario(
  "a standby says what it is, and that its source is gone",
  { ways: [MEMBER], failsRequests: true },
  async (visit) => {
    const source = visit.cluster;
    await source.put("color", "red");
    const standby = await Cluster.start(source.t, "Keystead", { flags: [`--standby-of=${source.members[0].url}`] });
    assert.ok(standby);
    const page = await visit.openAt(`${standby.members[0].url}/ui/`);
    await shows(health(page), "This standby follows its source");
    await shows(memberRow(page, "m1"), /Keystead \d/);
    assert.ok(await page.getByRole("switch", { name: "Allow changes" }).isDisabled());
    await source.members[0].kill();
    await shows(health(page), "This standby does not follow its source");
    await assert.rejects(standby.run("status"));
    await goTo(page, "Keys");
    await shows(page.getByRole("tree"), "color");
    await page.getByText("This is a standby").waitFor();
  },
);

scenario("CRLF is shown and kept, and a Secret is hidden until a click", { ways: [MEMBER] }, async (visit) => {
  const { cluster } = visit;
  await cluster.put("win.ini", "[db]\r\nhost=a\r\n");
  await cluster.put("token", JSON.stringify({ apiVersion: "v1", kind: "Secret", data: { password: "aHVudGVy" } }));
  const page = await visit.open("keys?key=win.ini");
  await page.locator('[data-label="CR"]').first().waitFor();
  await allowChanges(page);
  await press(page, "Edit");
  await page.getByRole("textbox", { name: "Value" }).fill("[db]\nhost=b\n");
  await confirm(page, "Save");
  assert.equal(await cluster.value("win.ini"), "[db]\r\nhost=b\r\n");

  for (const tab of ["&tab=history", ""]) {
    await page.evaluate((hash) => (location.hash = hash), `#/keys?key=token${tab}`);
    await shows(region(page, "Key"), "is hidden");
    assert.doesNotMatch(await page.content(), /aHVudGVy/);
  }
  await press(page, "Show the secret");
  await shows(region(page, "Key"), "aHVudGVy");
  await page.getByRole("treeitem", { name: "win.ini" }).click();
  await page.getByRole("treeitem", { name: "token" }).click();
  await shows(region(page, "Key"), "is hidden");
});

scenario("two people edit one key", {}, async (visit) => {
  const { cluster } = visit;
  await cluster.put("color", "red");
  /** @param {string} value */
  async function draft(value) {
    const page = await visit.open("keys?key=color");
    await shows(region(page, "Key"), "red");
    assert.equal(await page.getByRole("button", { name: "Edit" }).count(), 0, "changes are off at first");
    await allowChanges(page);
    await press(page, "Edit");
    await page.getByRole("textbox", { name: "Value" }).fill(value);
    return page;
  }
  const [quick, slow] = [await draft("green"), await draft("blue")];
  await quick.keyboard.press("Escape");
  await quick.keyboard.press("Escape");
  await shows(quick.getByRole("dialog"), "Discard them?");
  // The first write is applied, but its response is lost.
  let responsesToLose = 1;
  await quick.route("**/kv/txn", async (route) => {
    if (!route.request().postData()?.includes("request_put") || responsesToLose-- <= 0) return route.continue();
    await route.fetch({ timeout: 0 });
    await route.fulfill({ status: 504 });
  });
  await confirm(quick, "Save");
  await quick.getByRole("dialog").waitFor({ state: "hidden" });
  await quick.unrouteAll({ behavior: "ignoreErrors" });
  await shows(region(slow, "Key"), "green");

  await confirm(slow, "Save");
  await shows(slow.getByRole("dialog").getByRole("alert"), "Not saved");
  assert.equal(await cluster.value("color"), "green");
  await slow.getByRole("button", { name: /^Overwrite/ }).click();
  await settle(slow);
  await shows(region(quick, "Key"), "blue");

  await quick.getByRole("link", { name: "History" }).click();
  await press(quick, "Restore revision 2");
  await confirm(quick, "Restore");
  await eventually(async () => assert.equal(await cluster.value("color"), "red"));
});

scenario("a deletion says how many keys it takes, and takes no more", { inShortRun: 1 }, async (visit) => {
  const { cluster } = visit;
  const keys = async () => (await cluster.insist("get", "", "--prefix", "--keys-only")).split(/\n+/).filter(Boolean);
  for (const key of ["old/a", "old/b/c", "older"]) await cluster.put(key, "value");
  const page = await visit.open("keys?prefix=old/");
  await allowChanges(page);
  await press(page, "Delete prefix");
  await settle(page);
  await shows(page.getByRole("dialog"), "This deletes 2 keys");

  await cluster.put("old/d", "value");
  await confirm(page, "Delete 2 keys");
  await shows(page.getByRole("dialog").getByRole("alert"), "Nothing was deleted");
  assert.equal((await keys()).length, 4);
  await confirm(page, "Delete 3 keys");
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  assert.deepEqual(await keys(), ["older"]);
});

scenario("the history names authors, and a deletion is undone", { inShortRun: 1 }, async (visit) => {
  const { cluster } = visit;
  for (const key of ["app/a", "app/b"]) await cluster.put(key, "first");
  const page = await visit.open("keys?prefix=app/");
  await allowChanges(page);
  await press(page, "Delete prefix");
  await settle(page);
  await confirm(page, "Delete 2 keys");
  await cluster.put("app/b", "newer");
  await confirm(page, "Undo");
  await shows(page.getByRole("row", { name: /app\/b/ }), "changed later");
  await confirm(page, "Undo for 1 key");
  assert.deepEqual([await cluster.value("app/a"), await cluster.value("app/b")], ["first", "newer"]);

  await page.getByRole("link", { name: "History" }).click();
  if (cluster.kind === "etcd") return shows(region(page, "Prefix"), "cannot list changes");
  await shows(page.getByRole("table", { name: "Changes" }).getByRole("row"), /Deleted.* ago.*127\.0\.0\.1:/);
  await page.getByRole("table", { name: "Changes" }).getByRole("link", { name: "b", exact: true }).first().click();
  await shows(page.getByRole("list", { name: "History" }).getByRole("listitem"), /Deleted.* ago by 127\.0\.0\.1:/);
  await page.getByRole("button", { name: /^Undo revision/ }).click();
  await confirm(page, "Undo for 1 key");
  await eventually(async () => assert.equal(await cluster.value("app/b"), ""));
});

scenario("a restricted user logs in, and the login expires", { tls: "server", failsRequests: true }, async (visit) => {
  const { cluster } = visit;
  await cluster.put("open/color", "red");
  await cluster.put("closed/code", "1234");
  await cluster.enableAuthentication();
  const page = await visit.open("keys?key=open/color");
  await logIn(page, "reader", "wrong");
  await shows(page.getByRole("alert"), "wrong");
  await logIn(page, "reader");
  await shows(region(page, "Key"), "red");
  await shows(page.getByRole("tree"), "open/");
  assert.doesNotMatch(await page.getByRole("main").innerText(), /closed/);

  await allowChanges(page);
  await press(page, "Delete");
  await confirm(page, "Delete 1 key");
  await shows(page.getByRole("dialog"), "permission denied");
  await press(page, "Cancel");

  await cluster.expireReaderTokens();
  await shows(page.getByRole("main"), "Your login has expired");
  await logIn(page, "reader");
  await shows(region(page, "Key"), "red");
  await cluster.put("open/color", "green");
  await shows(region(page, "Key"), "green");
  await goTo(page, "Cluster");
  await shows(health(page), "The cluster is healthy");
  for (const view of ["Locks", "Services", "Jobs"]) {
    await goTo(page, view);
    await shows(page.getByRole("main"), /may read only some keys.*This user sees no/);
  }
});

scenario("Top names the busy client and the history that fills the store", {}, async (visit) => {
  const { cluster } = visit;
  await cluster.put("images/logo", "x".repeat(3000));
  for (let round = 0; round < 4; round++) await cluster.put("status/heartbeat", "x".repeat(2000));
  const page = await visit.open("top");
  if (cluster.kind === "etcd") {
    await shows(page.getByRole("main"), "This cluster does not count its clients");
    await goTo(page, "Keys");
    return shows(region(page, "Prefix"), /Largest.*images\/.*status\/.*only current keys/s);
  }
  const largest = /Largest.*status\/.*100% in heartbeat.*images\//s;
  await shows(region(page, "Space"), largest);
  await cluster.command("lock", TTL, "report", "--", "sh", "-c", "echo held; exec sleep 300").firstLine();
  await allowChanges(page);
  const holder = region(page, "Clients").getByRole("row").filter({ hasText: "sh, 1 connection" });
  await holder.getByRole("button", { name: "Disconnect" }).click();
  await confirm(page, "Close connections");
  await eventually(() => assert.match(cluster.members[0].log(), /program \\"sh\\"","connections":1/));
  await goTo(page, "Keys");
  await shows(region(page, "Prefix"), largest);
});

scenario(
  "with users, a member's page still reaches the other members",
  { ways: [MEMBER], inShortRun: 0, size: 2, failsRequests: true },
  async (visit) => {
    await visit.cluster.enableAuthentication();
    const page = await visit.open("cluster");
    await logIn(page, "root");
    await shows(memberRow(page, "m2"), /\d entr/);
  },
);

scenario(
  "a store like kubeadm's can be read but not changed",
  { ways: [COMMAND_ON_ETCD], inShortRun: 0, tls: "mutual" },
  async (visit) => {
    await visit.cluster.put("/registry/pods/default/web", "{}");
    const page = await visit.openAt(await visit.cluster.ui());
    await shows(health(page), "The cluster is healthy");
    await shows(page.getByRole("main"), "etcd cluster");
    assert.ok(await page.getByRole("switch", { name: "Allow changes" }).isDisabled());
    await goTo(page, "Keys");
    await shows(page.getByRole("tree"), "/");
  },
);

scenario(
  "a certificate's user sees what its role allows",
  { ways: [COMMAND_ON_ETCD], inShortRun: 0, tls: "mutual", failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    await cluster.put("open/color", "red");
    await cluster.enableAuthentication();
    await cluster.certifyAs("reader");
    await shows((await visit.openAt(`${await cluster.ui()}#/keys`)).getByRole("tree"), "open/");
  },
);

scenario(
  "a tab says that its link ended with keystead ui",
  { ways: [COMMAND], inShortRun: 0, failsRequests: true },
  async (visit) => {
    const port = `--port=${await freePort()}`;
    const first = visit.cluster.command("ui", port);
    const page = await visit.openAt(await first.firstLine());
    await shows(health(page), "The cluster is healthy");
    await first.stop("SIGKILL");
    await visit.cluster.ui(port);
    await shows(page.getByRole("alert"), "open the new link");
    await shows(page.getByRole("banner"), "Offline");
  },
);

scenario(
  "a lent password needs no login, and is renewed",
  { ways: [COMMAND], inShortRun: 0, failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    await cluster.enableAuthentication();
    await cluster.put("open/color", "red");
    const page = await visit.openAt(`${await cluster.ui("--user=reader:secret")}#/keys?key=open/color`);
    await shows(region(page, "Key"), "red");
    await cluster.expireReaderTokens();
    await cluster.put("open/color", "green");
    await shows(region(page, "Key"), "green");
  },
);

scenario("a key can be found and edited with the keyboard alone", { ways: [MEMBER] }, async (visit) => {
  const { cluster } = visit;
  await cluster.put("config/color", "red");
  const page = await visit.open("");
  const { keyboard } = page;
  /** @param {import("playwright-core").Locator} element */
  async function tabTo(element) {
    await element.waitFor();
    for (let presses = 0; !(await element.evaluate((it) => it === document.activeElement)); presses++) {
      assert.ok(presses < 50, `the tab key does not reach ${element}`);
      await keyboard.press("Tab");
    }
  }
  await tabTo(page.getByRole("switch", { name: "Allow changes" }));
  await keyboard.press("Space");
  await keyboard.press("2");
  await tabTo(page.getByRole("treeitem", { name: "config/" }));
  await keyboard.press("ArrowRight");
  await page.getByRole("treeitem", { name: "color" }).waitFor();
  await keyboard.press("ArrowDown");
  await keyboard.press("Enter");
  const edit = page.getByRole("button", { name: "Edit" });
  await tabTo(edit);
  await keyboard.press("Enter");
  await tabTo(page.getByRole("textbox", { name: "Value" }));
  await keyboard.press("Control+A");
  await keyboard.type("green");
  await keyboard.press("Control+Enter");
  await settle(page);
  await shows(region(page, "Key"), "green");
  assert.equal(await cluster.value("config/color"), "green");
  await edit.and(page.locator(":focus")).waitFor();
});

scenario("the page works behind the proxy that the manual shows", { ways: [MEMBER] }, async (visit) => {
  const { cluster } = visit;
  const haproxy = findProgram("haproxy");
  if (!haproxy) return skip(cluster.t, "haproxy is missing");
  const manual = readFileSync(join(import.meta.dirname, "../../../docs/ui.md"), "utf8");
  const [shown] = /^frontend[^`]*/m.exec(manual) ?? assert.fail("the manual has no configuration");
  const [proxy, member] = [`127.0.0.1:${await freePort()}`, new URL(cluster.members[0].url).host];
  const file = join(cluster.directory, "haproxy.cfg");
  writeFileSync(file, shown.replace(":8080", proxy).replace("127.0.0.1:2379", member));
  new Program(cluster.t, haproxy, ["-db", "-n", "100", "-f", file]);
  await eventually(() => send(`http://${proxy}`, "/store/health"));

  const page = await visit.openAt(`http://${proxy}/store/ui`);
  await shows(health(page), "The cluster is healthy");
  let frames = 0;
  page.on("websocket", (socket) => socket.on("framereceived", () => frames++));
  await goTo(page, "Keys");
  await eventually(() => assert.ok(frames > 0, "no watch gets through"));
  await cluster.put("color", "red");
  await shows(page.getByRole("tree"), "color");
});
