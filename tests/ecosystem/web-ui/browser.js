// Runs scenarios in Chromium. A scenario fails if the page logs an error, breaks its policy or opens a browser dialog.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { chromium } from "playwright-core";

import { Cluster } from "./cluster.js";
import { TIMEOUT_MS, eventually, findProgram, skip } from "./programs.js";

/** @import { BrowserContext, Locator, Page } from "playwright-core" */
/** @import { Kind, Options } from "./cluster.js" */
/** @typedef {{ name: string, kind: Kind, byCommand: boolean }} Way How the browser gets to a cluster. */

/** @type {Way} */
export const MEMBER = { name: "a member", kind: "Keystead", byCommand: false };
/** @type {Way} */
export const COMMAND = { name: "keystead ui on Keystead", kind: "Keystead", byCommand: true };
/** @type {Way} */
export const COMMAND_ON_ETCD = { name: "keystead ui on etcd", kind: "etcd", byCommand: true };
const WAYS = [MEMBER, COMMAND_ON_ETCD, COMMAND];
const IS_LONG_RUN = Boolean(process.env.KEYSTEAD_TEST_LONG);

const CHROMIUM = process.env.CHROMIUM ?? findProgram("chromium", "chromium-browser", "google-chrome");
/** What the browser itself logs for a request that failed. */
const FAILED_REQUEST = /^Failed to load resource|^WebSocket connection to/;
/** An overloaded machine may cause these in any scenario. */
const SLOW_SERVER = /status of (408|499|50[34])/;

/** The page learns only by asking that etcd lacks Keystead's own calls. */
const MISSING_CALL = /status of 501 .*\/v3\/keystead\//;

/** This list replaces Playwright's. The first two cost much CPU, and the others would call Google's servers. */
const UNWANTED_FEATURES = [
  "WebUIOmniboxPopup",
  "WebUIOmniboxAimPopup",
  "AimEnabled",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PreconnectToSearch",
];

/** One window serves all scenarios. Each has its own port, and so its own storage. @type {BrowserContext | undefined} */
let shared;
after(() => shared?.browser()?.close());

/** What went wrong in the browser during the current scenario. @type {string[]} */
const problems = [];

/**
 * Declares a test for each way. The short run takes only the first `inShortRun` of them, because each costs seconds of
 * CPU. With `failsRequests`, the scenario makes some of the page's requests fail.
 * @param {string} name
 * @param {Options & { ways?: Way[], inShortRun?: number, failsRequests?: boolean }} options
 * @param {(visit: Visit) => Promise<void>} body
 */
export function scenario(name, { ways = WAYS, inShortRun = 2, failsRequests = false, ...options }, body) {
  if (!IS_LONG_RUN && inShortRun === 0) test(name, (t) => skip(t, "only the long run has time for it"));
  for (const way of IS_LONG_RUN ? ways : ways.slice(0, inShortRun)) {
    test(`${name}: ${way.name}`, async (t) => {
      if (!CHROMIUM) return skip(t, "Chromium is missing");
      const cluster = await Cluster.start(t, way.kind, options);
      if (!cluster) return;
      const context = (shared ??= await openWindow(CHROMIUM));
      const tabs = () => context.pages().slice(1);
      problems.length = 0;
      try {
        await body(new Visit(cluster, way, context));
        const isExpected = (/** @type {string} */ it) => (failsRequests ? FAILED_REQUEST : SLOW_SERVER).test(it);
        assert.deepEqual(
          problems.filter((problem) => !isExpected(problem) && !MISSING_CALL.test(problem)),
          [],
        );
      } catch (error) {
        for (const page of tabs()) t.diagnostic(await page.locator("body").innerText());
        t.diagnostic(problems.join("\n"));
        throw error;
      } finally {
        await Promise.all(tabs().map((page) => page.close()));
      }
    });
  }
}

/** @param {string} executablePath */
async function openWindow(executablePath) {
  const args = ["--disable-gpu", "--disable-quic", `--disable-features=${UNWANTED_FEATURES.join(",")}`];
  const browser = await chromium.launch({ executablePath, args, timeout: 2 * TIMEOUT_MS });
  const viewport = { width: 1024, height: 640 };
  const context = await browser.newContext({ viewport, ignoreHTTPSErrors: true, reducedMotion: "reduce" });
  context.setDefaultTimeout(TIMEOUT_MS);
  context.on("console", (message) => {
    if (["error", "warning"].includes(message.type())) problems.push(`${message.text()} at ${message.location().url}`);
  });
  context.on("weberror", (error) => problems.push(`${error.error().stack}`));
  context.on("dialog", (dialog) => {
    problems.push(`a dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  await context.addInitScript(() =>
    addEventListener("securitypolicyviolation", (it) => console.error(`${it.violatedDirective}: ${it.blockedURI}`)),
  );
  // This tab keeps the window open.
  await context.newPage();
  return context;
}

/** A cluster and a browser for it. */
export class Visit {
  /** @type {Promise<string> | undefined} */
  #link;

  /** @param {Cluster} cluster @param {Way} way @param {BrowserContext} context */
  constructor(cluster, way, context) {
    this.cluster = cluster;
    this.way = way;
    this.context = context;
  }

  /** Opens a tab at a view. Its server allows changes, and lends no password. @param {string} view */
  async open(view) {
    const { cluster, way } = this;
    this.#link ??= way.byCommand
      ? cluster.ui("--allow-changes", "--user=")
      : Promise.resolve(`${cluster.members[0].url}/ui/`);
    return this.openAt(`${await this.#link}#/${view}`);
  }

  /** @param {string} address */
  async openAt(address) {
    const page = await this.context.newPage();
    await page.goto(address);
    return page;
  }
}

/** Waits until an element is visible and contains a text. @param {Locator} element @param {string | RegExp} text */
export function shows(element, text) {
  return element.filter({ hasText: text }).first().waitFor();
}

/** @param {Page} page @param {string} name */
export function press(page, name) {
  return page.getByRole("button", { name, exact: true }).click();
}

/** Presses the button that makes a dialog's change, and waits for the outcome. @param {Page} page @param {string} name */
export async function confirm(page, name) {
  await press(page, name);
  await settle(page);
}

/**
 * Waits until a form has its response. The page and the servers give up on a call when the machine stalls, so this tries
 * again whenever a dialog offers that.
 * @param {Page} page
 */
export async function settle(page) {
  async function isSettled() {
    // Timers fire in order, and the page draws within 200 ms. So the document is current, however slow the machine is.
    await new Promise((resolve) => setTimeout(resolve, 250));
    if (document.querySelector("[aria-busy=true], dialog .loading")) return false;
    const dialog = document.querySelector("dialog");
    if (!/Trying again is safe|could not be counted/.test(dialog?.textContent ?? "")) return true;
    [...(dialog?.querySelectorAll("button") ?? [])].at(-1)?.click();
    return false;
  }
  await eventually(async () => assert.ok(await page.evaluate(isSettled), "the form gets no answer"));
}

/** @param {Page} page @param {string} name */
export function region(page, name) {
  return page.getByRole("region", { name, exact: true });
}

/** Goes to a view by its link. @param {Page} page @param {string} name */
export async function goTo(page, name) {
  await page.getByRole("navigation", { name: "Views" }).getByRole("link", { name }).click();
  await page.getByRole("heading", { name, level: 1 }).waitFor();
}

/** Opens an address without loading the page again. @param {Page} page @param {string} view */
export function navigate(page, view) {
  return page.evaluate((hash) => (location.hash = hash), `#/${view}`);
}

/** @param {Page} page */
export function allowChanges(page) {
  return page.getByRole("switch", { name: "Allow changes" }).check();
}

/** @param {Page} page @param {string} user */
export async function logIn(page, user, password = "secret") {
  await eventually(async () => {
    await page.getByLabel("User", { exact: true }).fill(user);
    await page.getByLabel("Password").fill(password);
    await confirm(page, "Log in");
    assert.deepEqual(await page.getByText("The login failed").allInnerTexts(), []);
  });
}
