// Ports and members for tests in JavaScript. src/bin/keystead-testbed/main.rs describes the operations.
// The first call starts `keystead-testbed serve`, which removes everything when this process exits.

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** @import { Socket } from "node:net" */
/** @typedef {{ handle: number, name: string, endpoint: string, peer_url: string, log: string }} Prepared */

const TARGET = process.env.CARGO_TARGET_DIR || join(import.meta.dirname, "../../../target");
const TESTBED = process.env.KEYSTEAD_TESTBED || join(TARGET, "debug/keystead-testbed");

/** The process of the testbed. It keeps Node running only while a response is due. */
class Connection {
  /** @type {Map<number, { resolve: (result: any) => void, reject: (error: Error) => void }>} */
  #pending = new Map();
  #lastId = 0;
  /** @type {Error | undefined} */
  #failure;
  // In a session of its own it outlives a Ctrl-C, and cleans up.
  #child = spawn(TESTBED, ["serve"], { stdio: ["pipe", "pipe", "inherit"], detached: true });
  #output = /** @type {Socket} */ (this.#child.stdout);

  constructor() {
    this.#child.unref();
    this.#child.on("error", (error) => this.#fail(error));
    this.#child.stdin.on("error", (error) => this.#fail(error));
    const lines = createInterface({ input: this.#output });
    lines.on("close", () => this.#fail(new Error("the testbed has exited")));
    lines.on("line", (line) => {
      const { id, result, error } = JSON.parse(line);
      if (error === undefined) this.#pending.get(id)?.resolve(result);
      else this.#pending.get(id)?.reject(new Error(error));
      this.#pending.delete(id);
      if (this.#pending.size === 0) this.#output.unref();
    });
  }

  /** @param {string} op @param {object} fields @returns {Promise<any>} */
  call(op, fields) {
    if (this.#failure) return Promise.reject(this.#failure);
    const id = ++this.#lastId;
    this.#output.ref();
    this.#child.stdin.write(`${JSON.stringify({ id, op, ...fields })}\n`);
    return new Promise((resolve, reject) => this.#pending.set(id, { resolve, reject }));
  }

  /** @param {Error} error */
  #fail(error) {
    this.#failure ??= error;
    this.#pending.forEach(({ reject }) => reject(error));
  }
}

/** @type {Connection | undefined} */
let connection;
/** @param {string} op @param {object} fields */
const call = (op, fields) => (connection ??= new Connection()).call(op, fields);

/** Reserves a port of 127.0.0.1 until this process exits. @returns {Promise<number>} */
export function freePort() {
  return call("ports", { count: 1 });
}

/**
 * Prepares a cluster of Keystead or etcd without starting it. Its members are named m1, m2...
 * @param {{ size?: number, etcd?: boolean, https?: boolean }} options With `https`, flags must specify the certificates.
 */
export async function prepareCluster({ size = 1, etcd = false, https = false }) {
  const names = Array.from({ length: size }, (_, index) => `m${index + 1}`);
  /** @type {Prepared[]} */
  const members = await call("cluster", { names, etcd, https });
  return members.map((prepared) => new Member(prepared));
}

/** A member. Its operations run concurrently, so await each one. */
export class Member {
  #prepared;

  /** @param {Prepared} prepared */
  constructor(prepared) {
    this.#prepared = prepared;
    this.name = prepared.name;
    this.url = prepared.endpoint;
  }

  /** Starts it on its existing data unless it runs, without waiting until it is ready. @param {string[]} flags */
  async start(flags) {
    await call("start", { handle: this.#prepared.handle, flags });
  }

  async kill() {
    await call("kill", { handle: this.#prepared.handle });
  }

  /** The output of all its starts. */
  log() {
    return readFileSync(this.#prepared.log, "utf8");
  }

  /** Kills it and deletes its data. */
  async close() {
    await call("close", { handle: this.#prepared.handle });
  }
}
