// A cluster of Keystead or etcd for one test, and the command line for it.

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { prepareCluster } from "../../support/testbed/testbed.js";
import { ETCD, KEYSTEAD, Program, eventually, findProgram, skip } from "./programs.js";

/** @import { TestContext } from "node:test" */
/** @import { Member } from "../../support/testbed/testbed.js" */
/** @typedef {"Keystead" | "etcd"} Kind */
/** @typedef {{ size?: number, flags?: string[], tls?: "server" | "mutual" }} Options */

/** @type {Kind[]} */
export const KINDS = ["Keystead", "etcd"];

const directories = mkdtempSync(join(tmpdir(), "keystead-test-"));
process.on("exit", () => rmSync(directories, { recursive: true, force: true, maxRetries: 3 }));

export class Cluster {
  /** @type {Member[]} */
  members = [];
  /** The flags of every member. @type {string[]} */
  flags = ["--bcrypt-cost=4"];
  /** The options with which the command line gets in. @type {string[]} */
  credentials = [];
  directory = mkdtempSync(join(directories, "cluster-"));

  /** @param {TestContext} t @param {Kind} kind */
  constructor(t, kind) {
    this.t = t;
    this.kind = kind;
  }

  /**
   * Starts a cluster. Skips the test and returns nothing if a program is missing. etcd runs without its gateway, so
   * that `keystead ui` cannot rely on it.
   * @param {TestContext} t
   * @param {Kind} kind
   * @param {Options} [options]
   */
  static async start(t, kind, { size = 1, flags = [], tls } = {}) {
    if (kind === "etcd" && !existsSync(ETCD)) return skip(t, "etcd is missing: tests/oracle/build builds it");
    if (tls && !findProgram("openssl")) return skip(t, "openssl is missing");
    const cluster = new Cluster(t, kind);
    cluster.flags.push(...(kind === "etcd" ? ["--enable-grpc-gateway=false"] : []), ...flags);
    if (tls) await cluster.#encrypt(tls);
    cluster.members = await prepareCluster({ size, etcd: kind === "etcd", https: Boolean(tls) });
    t.after(() => Promise.all(cluster.members.map((member) => member.close())));
    await cluster.launch();
    // A standby refuses the read of a health check.
    const isStandby = flags.some((flag) => flag.startsWith("--standby-of"));
    await eventually(() => cluster.run("endpoint", isStandby ? "status" : "health"));
    return cluster;
  }

  /** One self-signed certificate with the name `root` serves as authority, member and client. @param {string} tls */
  async #encrypt(tls) {
    const [certificate, key] = [join(this.directory, "root.crt"), join(this.directory, "root.key")];
    const request = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=root";
    const extensions = ["-addext", "subjectAltName=IP:127.0.0.1"];
    const args = [...request.split(" "), ...extensions, "-out", certificate, "-keyout", key];
    await new Program(this.t, "openssl", args).output();
    this.flags.push(`--cert-file=${certificate}`, `--key-file=${key}`);
    this.credentials.push(`--cacert=${certificate}`);
    if (tls === "mutual") {
      this.flags.push("--client-cert-auth", `--trusted-ca-file=${certificate}`);
      this.credentials.push(`--cert=${certificate}`, `--key=${key}`);
    }
  }

  /** With mutual TLS, lets later commands present the certificate of another user. @param {string} user */
  async certifyAs(user) {
    const [root, own] = [join(this.directory, "root"), join(this.directory, user)];
    const request = `req -x509 -subj /CN=${user} -addext basicConstraints=CA:FALSE`.split(" ");
    const files = ["-key", `${root}.key`, "-CA", `${root}.crt`, "-CAkey", `${root}.key`, "-out", `${own}.crt`];
    await new Program(this.t, "openssl", [...request, ...files]).output();
    this.credentials = [`--cacert=${root}.crt`, `--cert=${own}.crt`, `--key=${root}.key`];
  }

  /** Starts the members that do not run. */
  async launch() {
    await Promise.all(this.members.map((member) => member.start(this.flags)));
  }

  /** Starts a command of `keystead` for this cluster. @param {string[]} args */
  command(...args) {
    return this.#start(args);
  }

  /** @param {string[]} args */
  #start(args, input = "") {
    const endpoints = args.some((arg) => arg.startsWith("--endpoints="))
      ? []
      : [`--endpoints=${this.members.map(({ url }) => url).join(",")}`];
    const timeouts = ["--command-timeout=60s", "--dial-timeout=20s"];
    return new Program(this.t, KEYSTEAD, [...endpoints, ...timeouts, ...this.credentials, ...args], input);
  }

  /** Runs a command once, and returns its output. @param {string[]} args */
  run(...args) {
    return this.command(...args).output();
  }

  /** Runs a command until it succeeds, and returns its output. @param {string[]} args */
  insist(...args) {
    return eventually(() => this.run(...args));
  }

  /** Makes a change. An election can fail it at any time, also after it was applied. @param {string[]} args */
  async ensure(...args) {
    const wasApplied = (/** @type {Error} */ error) => assert.match(error.message, /name (already exists|not found)/);
    await eventually(() => this.run(...args).catch(wasApplied));
  }

  /** @param {string} key @param {string} value */
  async put(key, value) {
    await this.ensure("put", key, value);
  }

  /** Writes many or large keys, in one revision if they fit. @param {[key: string, value: string][]} entries */
  async putAll(entries) {
    const file = join(this.directory, "import.json");
    writeFileSync(file, JSON.stringify(entries.map(([key, value]) => ({ key, flags: 0, value: btoa(value) }))));
    await this.insist("import", "--format=consul", file);
  }

  /** @param {string} prefix */
  async count(prefix) {
    return Number(JSON.parse(await this.insist("get", prefix, "--prefix", "--limit=1", "--write-out=json")).count ?? 0);
  }

  /** The revision of the store. */
  async revision() {
    return Number(JSON.parse(await this.insist("get", "none", "--write-out=json")).header.revision);
  }

  /** Returns a key's value; empty if there is no such key. @param {string} key */
  async value(key) {
    return (await this.insist("get", key, "--print-value-only")).replace(/\n$/, "");
  }

  /** Adds the users `root` and `reader`, who may only read `open/`. Their password is `secret`. */
  async enableAuthentication() {
    await this.ensure("user", "add", "root:secret");
    await this.ensure("user", "grant-role", "root", "root");
    await this.ensure("role", "add", "readers");
    await this.ensure("role", "grant-permission", "readers", "--prefix", "read", "open/");
    await this.#addReader();
    await this.ensure("auth", "enable", "--user=root:secret");
    if (!this.flags.includes("--client-cert-auth")) this.credentials.push("--user=root:secret");
  }

  /** @param {string} user @param {string} password */
  async changePassword(user, password) {
    await eventually(() => this.#start(["user", "passwd", user, "--interactive=false"], `${password}\n`).output());
  }

  /** Ends the tokens of `reader`, as their time would. A short lifetime would also end them at the wrong moments. */
  async expireReaderTokens() {
    await this.ensure("user", "delete", "reader");
    await this.#addReader();
  }

  async #addReader() {
    await this.ensure("user", "add", "reader:secret");
    await this.ensure("user", "grant-role", "reader", "readers");
  }

  /** Grants a lease that outlasts any test, and returns its id. */
  async grant() {
    return (await this.insist("lease", "grant", "3600")).split(" ")[1];
  }

  /** Starts `keystead ui`, and returns its link. `--user=` lends no password. @param {string[]} args */
  ui(...args) {
    return this.command("ui", ...args).firstLine();
  }
}
