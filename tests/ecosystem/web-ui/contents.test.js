// A view shows what is true now, says what it leaves out, and reaches all of large data.

import assert from "node:assert/strict";

import { MEMBER, allowChanges, confirm, navigate, press, region, scenario, shows } from "./browser.js";
import { eventually } from "./programs.js";

/** @import { Page } from "playwright-core" */

const ONLY_MEMBER = { ways: [MEMBER] };
const DAY_MS = 86_400_000;

/** @param {number} index */
const padded = (index) => `${index}`.padStart(5, "0");

/** @param {Page} page @param {boolean} hidden */
function setHidden(page, hidden) {
  return page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, hidden);
}

scenario("a job shows its newest tick, its skipped ticks and the end of its output", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  const tick = (/** @type {number} */ daysAgo) =>
    `${new Date(Date.now() - daysAgo * DAY_MS).toISOString().slice(0, 10)}T00:00:00Z`;
  const [today, yesterday, before, early] = [0, 1, 2, 3].map(tick);
  /** @param {string} name @param {string} time @param {string} script */
  const run = (name, time, script) =>
    cluster.command("once", "--cron=@daily", "--zone=UTC", `--scheduled=${time}`, name, "--", "sh", "-c", script).ended;
  await run("backup", early, "true");
  await run("backup", today, "false");
  await run("backup", before, "true");
  await run("forgotten", early, "true");
  await run("noisy", today, "seq 5000; false");
  const page = await visit.open("jobs");
  await shows(region(page, "backup"), new RegExp(`Failed.*Newest tick${today}.*another tick, ${before}`));
  await region(page, "backup").getByText("1 skipped tick").click();
  await region(page, "backup").getByText(yesterday).waitFor();
  await shows(region(page, "forgotten"), "Overdue");
  assert.equal(await page.getByText("Succeeded").count(), 0);
  await shows(region(page, "noisy"), "cut to the last 4 KiB");
  assert.equal(await region(page, "noisy").locator("pre").isVisible(), false);

  await page.getByRole("searchbox", { name: "Find by name" }).fill("GOT");
  await region(page, "backup").waitFor({ state: "hidden" });
  await region(page, "forgotten").waitFor();
});

scenario("Services has endpoints without a lease, or says that it may lack them", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  for (const name of ["a", "b", "c:1"])
    await cluster.put(`services/api/${name}`, JSON.stringify({ Addr: `${name}:80` }));
  await cluster.insist("maintenance", "start", "--host=idle.example", "--force");
  await cluster.putAll(Array.from({ length: 21_000 }, (_, index) => [`data/${index}`, "v"]));
  const page = await visit.open("services");
  await shows(page.getByRole("main"), /idle\.example.*3 of 3 healthy/);

  await cluster.putAll(Array.from({ length: 18 }, (_, index) => [`blobs/${index}`, "x".repeat(1_000_000)]));
  await page.reload();
  await shows(page.getByRole("main"), "maintenance marks may be missing");
  await page.getByRole("searchbox").fill("services/api/a");
  await shows(page.getByRole("main"), "3 of 3 healthy");
});

scenario("a search stays current after a deletion, a hidden tab and a compaction", { inShortRun: 1 }, async (visit) => {
  const { cluster } = visit;
  for (const key of ["a/match", "b/match", "c/match"]) await cluster.put(key, "v");
  const page = await visit.open("keys?q=match&key=a/match");
  const matches = page.getByRole("list", { name: "Matches" }).getByRole("link");
  const lists = (/** @type {string[]} */ ...keys) =>
    eventually(async () => assert.deepEqual(await matches.allInnerTexts(), keys));
  await lists("a/match", "b/match", "c/match");
  await allowChanges(page);
  await press(page, "Delete");
  await confirm(page, "Delete 1 key");
  await lists("b/match", "c/match");

  await setHidden(page, true);
  await cluster.ensure("del", "b/match");
  await cluster.put("d/match", "v");
  await setHidden(page, false);
  await lists("c/match", "d/match");

  await setHidden(page, true);
  await cluster.ensure("del", "c/match");
  await cluster.put("e/match", "v");
  await cluster.insist("compaction", `${await cluster.revision()}`);
  await setHidden(page, false);
  await lists("d/match", "e/match");
  await shows(page.getByRole("status"), "2 matches");
});

scenario("a filter, an earlier version and a lease's id show their own facts", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  const lease = await cluster.grant();
  const page = await visit.open("locks?prefix=rw/x/read");
  await shows(page.getByRole("main"), "No lock with this prefix");
  for (const key of ["rw/x/write/1", "rw/x/read/2"]) await cluster.ensure("put", key, "", `--lease=${lease}`);
  await shows(page.getByRole("row").filter({ hasText: "reads" }), "Waiting");

  await cluster.put("color", "red");
  const first = await cluster.revision();
  await cluster.put("color", "yellow");
  await navigate(page, `keys?key=color&revision=${first}`);
  await shows(region(page, "Key"), new RegExp(`Size3 BVersion1Changedrevision ${first}`));

  for (const id of [lease.slice(0, 6), `${BigInt(`0x${lease}`)}`, `0x${lease.toUpperCase()}`]) {
    await navigate(page, "leases?id=ffff");
    await shows(page.getByRole("main"), "No lease id begins with ffff");
    await navigate(page, `leases?id=${id}`);
    await page.getByRole("link", { name: lease, exact: true }).waitFor();
  }
});

scenario("a difference of large values has every change", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  /** @param {(index: number) => boolean} isChanged */
  const fields = (isChanged) =>
    JSON.stringify(
      Object.fromEntries(Array.from({ length: 3000 }, (_, index) => [`f${index}`, Number(isChanged(index))])),
    );
  await cluster.put(
    "wide",
    fields(() => false),
  );
  await cluster.put(
    "wide",
    fields((index) => index === 0 || index === 2899),
  );
  const page = await visit.open("keys?key=wide&tab=history");
  const newest = page.getByRole("list", { name: "History" }).getByRole("listitem").first();
  await shows(newest, "f2899");
  const changed = (await newest.locator("ins, del").allInnerTexts()).map((line) => line.trim());
  assert.deepEqual(changed, ['"f0": 0,', '"f0": 1,', '"f2899": 0,', '"f2899": 1,']);

  await cluster.put(
    "wide",
    fields((index) => index % 20 === 0),
  );
  await newest.getByRole("button", { name: "Show more" }).click();
  await shows(newest.locator("ins"), '"f2980": 1');
});

scenario("every key of a flat directory and every change can be reached", ONLY_MEMBER, async (visit) => {
  const { cluster } = visit;
  await cluster.put("flat/first", "v");
  await cluster.putAll(Array.from({ length: 2150 }, (_, index) => [`flat/${padded(index)}`, "v"]));
  const page = await visit.open("keys?key=flat/02100");
  const item = (/** @type {string} */ name) => page.locator(`[role=treeitem][aria-label="${name}"]`);
  await item("02100").and(page.locator("[aria-selected=true]")).waitFor();
  await page.getByText("Show from the first key").click();
  for (let shown = 100; shown <= 2000; shown += 100) {
    await item(padded(shown - 1)).waitFor();
    await page.locator("button.more").last().click();
  }
  await item("02000").waitFor();

  await cluster.insist("del", "flat/", "--prefix");
  const deletion = await cluster.revision();
  await navigate(page, "keys?prefix=flat/&tab=history");
  const changes = page.getByRole("table", { name: "Changes" });
  await shows(changes, "02051");
  await page.getByRole("link", { name: "Older changes" }).click();
  await shows(changes, /02050.*01951/);
  await page.getByRole("link", { name: `Skip the rest of revision ${deletion}` }).click();
  await shows(changes, "Put");
  assert.equal(await changes.getByText("Deleted").count(), 0);
});

scenario("the history of a key continues beyond what one page holds", { inShortRun: 1 }, async (visit) => {
  const { cluster } = visit;
  for (let version = 1; version <= 14; version++)
    await cluster.putAll([["large", `${version}\n${"x".repeat(1_400_000)}`]]);
  const page = await visit.open("keys?key=large&tab=history");
  await press(page, "Show older versions");
  await page.getByRole("link", { name: "Show older versions" }).click();
  await shows(page.getByRole("list", { name: "History" }), /^Revision \d+Version 3,.*Version 1,/s);
});
