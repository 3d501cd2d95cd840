// What a login has loaded ends with the access to it.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { COMMAND, COMMAND_ON_ETCD, MEMBER, allowChanges, logIn, press, region, scenario, shows } from "./browser.js";

/** @import { Page } from "playwright-core" */
/** @import { Cluster } from "./cluster.js" */

const SECRET = "keys?key=vault/code";

/** @param {Page} page */
const editor = (page) => page.getByRole("textbox", { name: "Value" });

/** Adds `ann`, who alone may read and write the secret. @param {Cluster} cluster */
async function addAnn(cluster) {
  await cluster.put("vault/code", "hunter2");
  await cluster.put("open/color", "red");
  await cluster.enableAuthentication();
  await cluster.ensure("role", "add", "vault");
  await cluster.ensure("role", "grant-permission", "vault", "--prefix", "readwrite", "vault/");
  await cluster.ensure("user", "add", "ann:secret");
  await cluster.ensure("user", "grant-role", "ann", "vault");
}

/** @param {Page} page */
async function draft(page) {
  await allowChanges(page);
  await press(page, "Edit");
  await editor(page).fill("hunter3");
}

scenario(
  "a draft waits for its user, and the next user gets nothing",
  { inShortRun: 1, failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    await addAnn(cluster);
    const page = await visit.open(SECRET);
    await logIn(page, "ann");
    await draft(page);

    await cluster.changePassword("ann", "second");
    await shows(page.getByRole("main"), "your password has changed");
    assert.doesNotMatch((await page.title()) + (await page.content()), /vault|hunter/);
    await logIn(page, "ann", "second");
    assert.equal(await editor(page).inputValue(), "hunter3");

    await cluster.changePassword("ann", "third");
    await logIn(page, "reader");
    await shows(page.getByRole("tree"), "open/");
    assert.doesNotMatch(page.url() + (await page.content()), /vault|hunter|<dialog/);
    assert.equal(await page.getByRole("switch", { name: "Allow changes" }).isChecked(), false);
  },
);

scenario("a logout reaches every tab of its user", { ways: [MEMBER], failsRequests: true }, async (visit) => {
  await addAnn(visit.cluster);
  const [first, other] = [await visit.open(SECRET), await visit.open("keys?key=open/color")];
  await logIn(first, "ann");
  await logIn(other, "reader");
  /** A new window gets a copy of the session's storage, as a duplicated tab does. */
  async function duplicate() {
    const [page] = await Promise.all([first.waitForEvent("popup"), first.evaluate(() => void open(location.href))]);
    await shows(region(page, "Key"), "hunter2");
    return page;
  }
  const [editing, away] = [await duplicate(), await duplicate()];
  await draft(editing);
  await away.goto(new URL("/health", away.url()).href);

  await press(first, "Log out");
  await away.goBack();
  for (const page of [first, editing, away]) {
    await page.getByLabel("Password").waitFor();
    assert.doesNotMatch(page.url(), /vault/);
  }
  await other.reload();
  await shows(region(other, "Key"), "red");
});

scenario(
  "values, matches and dialogs go with the permission",
  { inShortRun: 1, failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    await addAnn(cluster);
    const page = await visit.open(`${SECRET}&q=code`);
    await logIn(page, "ann");
    await shows(page.getByRole("list", { name: "Matches" }), "vault/code");
    await draft(page);

    await cluster.ensure("user", "revoke-role", "ann", "vault");
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    await shows(region(page, "Key"), "This user may not see this");
    await shows(page.getByRole("status"), "0 matches");
    assert.doesNotMatch(await page.content(), /hunter|Download/);
  },
);

scenario(
  "keystead ui asks for a login when its password has changed",
  { ways: [COMMAND, COMMAND_ON_ETCD], inShortRun: 1, failsRequests: true },
  async (visit) => {
    const { cluster } = visit;
    await addAnn(cluster);
    const page = await visit.openAt(`${await cluster.ui("--user=ann:secret")}#/${SECRET}`);
    await shows(region(page, "Key"), "hunter2");
    await cluster.changePassword("ann", "second");
    await shows(page.getByRole("main"), "restart keystead ui with the new password");
    assert.doesNotMatch(await page.content(), /hunter/);
    await logIn(page, "ann", "second");
    await shows(region(page, "Key"), "hunter2");
  },
);

scenario("a login that ends with a change of users says so", { ways: [MEMBER], failsRequests: true }, async (visit) => {
  const { cluster } = visit;
  const key = join(cluster.directory, "jwt.key");
  writeFileSync(key, "a key that signs the tokens of one test");
  cluster.flags.push(`--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=${key}`);
  await cluster.members[0].kill();
  await cluster.launch();
  await addAnn(cluster);
  const page = await visit.open(SECRET);
  await logIn(page, "ann");
  await shows(region(page, "Key"), "hunter2");
  await cluster.ensure("user", "add", "unrelated:secret");
  await shows(page.getByRole("main"), "Users or roles have changed");
});
