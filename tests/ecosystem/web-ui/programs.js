// Finds and starts the programs of the tests, and ends them when their test ends.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** @import { TestContext } from "node:test" */

/** The limit of every wait. On an overloaded machine any process may stand still for many seconds. */
export const TIMEOUT_MS = 90_000;

const REPOSITORY = join(import.meta.dirname, "../../..");
export const KEYSTEAD = process.env.KEYSTEAD_BIN ?? join(REPOSITORY, "target/debug/keystead");
const ORACLE = process.env.KEYSTEAD_ORACLE || join(REPOSITORY, "tests/oracle/bin");
export const ETCD = join(ORACLE, "etcd");
/** Uses etcd's Go client: see tests/oracle/concurrency. */
export const GO_CLIENT = join(ORACLE, "concurrency");

/** Variables that might name a cluster or configure a member. */
const environment = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ETCD")));

/** @type {Set<Program>} */
const running = new Set();
process.on("exit", () => running.forEach((program) => program.child.kill("SIGKILL")));

/** A running program and what it has written. */
export class Program {
  stdout = "";
  stderr = "";

  /** @param {TestContext} t @param {string} path @param {string[]} args */
  constructor(t, path, args, input = "") {
    this.child = spawn(path, args, { env: environment, stdio: "pipe" });
    // A program may exit without reading its input.
    this.child.stdin.on("error", () => {}).end(input);
    this.child.stdout.setEncoding("utf8").on("data", (text) => (this.stdout += text));
    this.child.stderr.setEncoding("utf8").on("data", (text) => (this.stderr += text));
    /** Resolves to the exit code. */
    this.ended = once(this.child, "close").then(([code]) => (running.delete(this), code));
    running.add(this);
    t.after(() => this.stop("SIGKILL"));
  }

  /** @param {NodeJS.Signals} signal */
  async stop(signal) {
    this.child.kill(signal);
    await this.ended;
  }

  /** Waits for a successful end, and returns the standard output. */
  async output() {
    assert.equal(await this.ended, 0, `${this.child.spawnargs.join(" ")}: ${this.stderr}`);
    return this.stdout;
  }

  /** Waits for the first line of the standard output. */
  async firstLine() {
    await eventually(() => assert.ok(this.stdout.includes("\n") || !running.has(this), this.stderr));
    assert.match(this.stdout, /\n/, this.stderr);
    return this.stdout.split("\n")[0];
  }
}

/**
 * Repeats a check until it no longer throws, and returns its result.
 * @template T
 * @param {() => T | Promise<T>} check
 */
export async function eventually(check) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await sleep(100);
    }
  }
}

/** Returns the path of the first of these programs in `PATH` or /usr/sbin. @param {string[]} names */
export function findProgram(...names) {
  const directories = [...(process.env.PATH ?? "").split(delimiter), "/usr/sbin"];
  return names.flatMap((name) => directories.map((directory) => join(directory, name))).find(existsSync);
}

/** Reports a test as skipped, also to tests/run. @param {TestContext} t @param {string} reason */
export function skip(t, reason) {
  t.skip(reason);
  if (process.env.KEYSTEAD_SKIPS) appendFileSync(process.env.KEYSTEAD_SKIPS, `${t.name}: ${reason}\n`);
}
