// An action does what its dialog names, and no more.

import assert from "node:assert/strict";
import { connect } from "node:net";

import { MEMBER, allowChanges, confirm, navigate, press, region, scenario, settle, shows } from "./browser.js";
import { eventually } from "./programs.js";

/** @import { Page } from "playwright-core" */

const ONLY_MEMBER = { ways: [MEMBER] };

/** @param {Page} page */
const dialog = (page) => page.getByRole("dialog");
/** @param {Page} page */
const undoButton = (page) => page.getByRole("button", { name: "Undo", exact: true });
/** @param {string} prefix @param {number} length @returns {[string, string][]} */
const numbered = (prefix, length, value = "v") => Array.from({ length }, (_, index) => [`${prefix}${index}`, value]);

/** @param {Page} page @param {string} prefix */
async function askToDelete(page, prefix) {
  await navigate(page, `keys?prefix=${prefix}`);
  await shows(region(page, "Prefix").getByRole("heading"), prefix);
  await press(page, "Delete prefix");
  await settle(page);
}

scenario("Disconnect closes only the connections of its row", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  const { hostname, port } = new URL(cluster.members[0].url);
  const body = JSON.stringify({ create_request: { key: btoa("a") } });
  /** @param {string[]} headers */
  async function watch(...headers) {
    const watcher = { received: "", socket: connect(Number(port), hostname).on("error", () => {}) };
    const head = ["POST /v3/watch HTTP/1.1", `Host: ${hostname}`, `Content-Length: ${body.length}`, ...headers];
    watcher.socket.on("data", (data) => (watcher.received += data)).write([...head, "", body].join("\r\n"));
    await eventually(() => assert.match(watcher.received, /created/));
    return watcher;
  }
  const [named, ...unnamed] = [await watch("User-Agent: report"), await watch(), await watch()];
  const page = await visit.open("top");
  await allowChanges(page);
  // The row also has the connections that the browser has opened in advance.
  const row = page.getByRole("row").filter({ has: page.getByText(/^\d+ connections$/) });
  await row.getByRole("button", { name: "Disconnect" }).click();
  await shows(dialog(page), "from 127.0.0.1 without a user and without a program's name");
  await confirm(page, "Close connections");
  await eventually(() => assert.ok(unnamed.every(({ socket }) => socket.closed)));
  await cluster.put("a", "value");
  await eventually(() => assert.match(named.received, /events/));
});

scenario("Release and Remove name the lock and the holder, whose program stops", { inShortRun: 1 }, async (visit) => {
  const script = "trap '' TERM; echo held; exec sleep 600";
  const holder = visit.cluster.command("lock", "--ttl=3600", "locks/report", "--", "sh", "-c", script);
  await holder.firstLine();
  const page = await visit.open("locks");
  const names = new RegExp(`lock locks/report.*Holder.*sh, pid ${holder.child.pid}`);
  await allowChanges(page);
  await press(page, "Release");
  await shows(dialog(page), names);
  await page.getByLabel("Grace period in seconds").fill("20s");
  await shows(dialog(page), "a whole number of seconds");
  await page.getByLabel("Grace period in seconds").fill("7200");
  await confirm(page, "Notify the holder");

  await press(page, "Remove");
  await shows(dialog(page), names);
  await confirm(page, "Delete 1 key");
  await eventually(() => assert.equal(holder.child.exitCode, 1));
});

scenario("only the red button overwrites, and Cancel asks about a draft", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  await cluster.put("color", "red");
  const page = await visit.open("keys?key=color");
  const value = page.getByRole("textbox", { name: "Value" });
  /** @param {string} key @param {string} expected */
  async function pressTwice(key, expected) {
    await page.keyboard.press(key);
    await page.keyboard.press(key);
    await settle(page);
    await shows(dialog(page), "Not saved");
    await page.keyboard.press(key);
    await settle(page);
    assert.equal(await cluster.value("color"), expected);
  }
  await allowChanges(page);
  await press(page, "New key");
  await page.getByRole("textbox", { name: "Key" }).fill("color");
  await pressTwice("Enter", "red");
  await press(page, "Cancel");
  await shows(dialog(page), "Discard them?");
  await press(page, "Discard");

  const save = page.getByRole("button", { name: "Save" });
  for (const { focused, key } of [
    { focused: value, key: "Control+Enter" },
    { focused: save, key: "Enter" },
    { focused: save, key: "Space" },
  ]) {
    await press(page, "Edit");
    await value.fill("mine");
    await cluster.put("color", key);
    await focused.focus();
    await pressTwice(key, key);
    await page.getByRole("button", { name: /^Overwrite/ }).press("Enter");
    await settle(page);
    assert.equal(await cluster.value("color"), "mine");
    await cluster.put("color", "red");
    await shows(region(page, "Key").locator("pre"), "red");
  }
});

scenario(
  "Undo is offered only for the revision that was written, while changes are allowed",
  { inShortRun: 1 },
  async (visit) => {
    const { cluster } = visit;
    await cluster.putAll([...numbered("a/", 2), ...numbered("b/", 2)]);
    const page = await visit.open("keys");
    await allowChanges(page);
    await askToDelete(page, "a/");
    await confirm(page, "Delete 2 keys");
    await undoButton(page).waitFor();
    await page.getByRole("switch", { name: "Allow changes" }).uncheck();
    await undoButton(page).waitFor({ state: "hidden" });
    await page.getByText("Deleted 2 keys").waitFor();

    await allowChanges(page);
    await askToDelete(page, "b/");
    let responsesToLose = 1;
    await page.route("**/kv/txn", async (route) => {
      if (!route.request().postData()?.includes("request_delete") || responsesToLose-- <= 0) return route.continue();
      await route.fetch({ timeout: 0 });
      await cluster.put("other", "value");
      await route.fulfill({ status: 504 });
    });
    await confirm(page, "Delete 2 keys");
    await page.getByText("have already been deleted").waitFor();
    assert.equal(await undoButton(page).count(), 0);
    await page.unrouteAll({ behavior: "ignoreErrors" });
  },
);

scenario(
  "a deletion says first what cannot be undone, and the command stays in its prefix",
  ONLY_MEMBER,
  async (visit) => {
    const { cluster } = visit;
    await cluster.putAll([...numbered("imp/a/", 120), ...numbered("imp/b/", 120)]);
    const imported = await cluster.revision();
    await cluster.putAll(numbered("large/", 4, "x".repeat(500_000)));
    await cluster.putAll(numbered("fits/", 3, "x".repeat(499_000)));
    await cluster.ensure("put", "fits/leased", "v", `--lease=${await cluster.grant()}`);
    const page = await visit.open("keys?prefix=imp/a/&tab=history");
    await allowChanges(page);
    await page
      .getByRole("button", { name: `Undo revision ${imported}` })
      .first()
      .click();
    const command = await dialog(page).locator("code").innerText();
    assert.equal(command, `keystead undo ${imported} --within imp/a/`);
    await press(page, "Close");
    await cluster.insist(...command.split(" ").slice(1));
    assert.deepEqual([await cluster.count("imp/a/"), await cluster.count("imp/b/")], [0, 120]);

    for (const [prefix, keys] of Object.entries({ "imp/b/": 120, "large/": 4 })) {
      await askToDelete(page, prefix);
      await shows(dialog(page), `Only keystead undo REVISION --within ${prefix} can undo`);
      await confirm(page, `Delete ${keys} keys`);
      await page.getByText(`Deleted ${keys} keys`).waitFor();
      assert.equal(await undoButton(page).count(), 0);
    }
    await askToDelete(page, "fits/");
    await shows(dialog(page), "cannot restore the 1 key with a lease");
    await confirm(page, "Delete 4 keys");
    await confirm(page, "Undo");
    await shows(page.getByRole("row", { name: /fits\/leased/ }), "its earlier value had a lease");
    await confirm(page, "Undo for 3 keys");
    assert.equal(await cluster.count("fits/"), 3);
  },
);
