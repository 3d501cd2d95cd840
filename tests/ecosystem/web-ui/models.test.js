// Fills a store at random, through the commands, etcd's Go client and plain writes, and compares the models of the
// views with the output of the commands. The models run in Node and call `keystead ui`. `KEYSTEAD_SEED` replays a run.

import assert from "node:assert/strict";
import { createHash, randomInt } from "node:crypto";
import { existsSync } from "node:fs";
import { test } from "node:test";

import { ALL_KEYS } from "../../../server/web-ui/web/api/ranges.js";
import { Cluster, KINDS } from "./cluster.js";
import { GO_CLIENT, Program, eventually, skip } from "./programs.js";

Object.assign(globalThis, { location: { pathname: "/ui/" } });
const { leaseId } = await import("../../../server/web-ui/web/formats/units.js");
const { jobsSource, standingOf } = await import("../../../server/web-ui/web/model/jobs.js");
const { leasePageSource, LEASES_PER_PAGE } = await import("../../../server/web-ui/web/model/leases.js");
const { CONTENDERS, lockOf, oldestKeysSource, queuesOf } = await import("../../../server/web-ui/web/model/locks.js");
const { mirrorSource, selected } = await import("../../../server/web-ui/web/model/mirror.js");
const { Search } = await import("../../../server/web-ui/web/model/search.js");
const { hostMarksOf, REGISTRATIONS, servicesOf } = await import("../../../server/web-ui/web/model/services.js");

const SEED = process.env.KEYSTEAD_SEED ?? `${randomInt(2 ** 40)}`;
const ROUNDS = process.env.KEYSTEAD_TEST_LONG ? 4 : 2;
const STEPS_PER_ROUND = 25;

/** Names that are prefixes of each other, so that queues and services nest. */
const LOCKS = ["locks/a", "locks/a/inner", "locks/ab", "rw"];
const SERVICES = ["services/api", "services/api/v2", "services/apis", "/registry/db"];
const HOSTS = ["10.0.0.1", "10.0.0.2", "db.example"];
const JOBS = ["backup", "backup/eu", "report"];

const DAY_MS = 86_400_000;
const READABLE = [ALL_KEYS];
const { signal } = new AbortController();

/** @template T @param {import("../../../server/web-ui/web/dom/live.js").Source<T>} source */
const load = (source) => source.load({ signal, previous: undefined, publish() {} });

/** Makes random changes. Each is complete before the next, so that a seed always leads to the same store. */
class Filler {
  #draws = 0;

  /** @param {Cluster} cluster */
  constructor(cluster) {
    this.cluster = cluster;
  }

  /** @template T @param {T[]} options */
  pick(options) {
    return options[createHash("sha256").update(`${SEED} ${this.#draws++}`).digest().readUInt32BE() % options.length];
  }

  step() {
    const steps = [
      this.#queue,
      this.#queue,
      this.#register,
      this.#register,
      this.#run,
      this.#run,
      this.#mark,
      this.#write,
    ];
    return this.pick(steps).call(this);
  }

  /** Starts a client that keeps running, and waits for its write. @param {() => unknown} start */
  async #keep(start) {
    const before = await this.cluster.revision();
    start();
    await eventually(async () => assert.ok((await this.cluster.revision()) > before));
  }

  /** @param {string[]} args */
  #go(...args) {
    return new Program(this.cluster.t, GO_CLIENT, ["-endpoint", this.cluster.members[0].url, "-hold", ...args]);
  }

  #queue() {
    const name = this.pick(LOCKS);
    const byGo = ["lock", "election", "read", "write"].map((kind) => () => this.#go(kind, name, "go"));
    return this.#keep(this.pick([() => this.cluster.command("lock", "--ttl=3600", name), ...byGo]));
  }

  #register() {
    const [service, address] = [this.pick(SERVICES), `${this.pick(HOSTS)}:${this.pick([80, 81])}`];
    const key = `${service}/${this.pick([address, "first", "second"])}`;
    const failing = JSON.stringify({ Op: "failing", Address: address, Reason: "refused", Since: 1 });
    return this.#keep(
      this.pick([
        () => this.cluster.command("register", "--ttl=3600", service, address),
        () => this.#go("endpoint", key, address),
        () => this.#go("permanent-endpoint", key, address),
        () => this.cluster.command("put", `${service}#failing/${address}#1`, failing),
      ]),
    );
  }

  #mark() {
    const target = this.pick([[`--host=${this.pick(HOSTS)}`], [this.pick(SERVICES), `${this.pick(HOSTS)}:80`]]);
    return this.cluster.command("maintenance", this.pick(["start", "start", "end"]), ...target).ended;
  }

  #run() {
    const day = new Date(Date.now() + this.pick([-9, -3, -2, -1, 0, 0, 2]) * DAY_MS).toISOString().slice(0, 10);
    const schedule = this.pick([["--cron=@daily", "--zone=UTC"], ["--cron=0 0 * * 1-5", "--zone=UTC"], ["--every=1d"]]);
    const program = this.pick(["true", "true", "false"]);
    return this.cluster.command(
      "once",
      ...schedule,
      `--scheduled=${day}T00:00Z`,
      "--retry",
      this.pick(JOBS),
      "--",
      program,
    ).ended;
  }

  #write() {
    const key = `${this.pick([...LOCKS, ...SERVICES, "__jobs"])}/${this.pick(["note", "2a", "read/1", "x:1"])}`;
    return this.cluster.put(key, this.pick(["", "text", "{}", '{"Addr":""}', '{"Addr":"plain"}']));
  }
}

/** @param {Cluster} cluster @param {string[]} args @returns {Promise<any[]>} */
const json = async (cluster, ...args) => JSON.parse(await cluster.run(...args, "--write-out=json"));

/** @param {Cluster} cluster @param {string} prefix */
async function compareLocks(cluster, prefix) {
  const mirror = await load(mirrorSource(READABLE, prefix, CONTENDERS));
  const queues = queuesOf(selected(mirror, prefix, CONTENDERS));
  const oldest = await load(
    oldestKeysSource(
      READABLE,
      queues.map(([name]) => name),
    ),
  );
  const shown = queues.map(([name, queue]) => {
    const { holders, waiters, obstacles } = lockOf(name, queue, oldest, mirror.entries);
    return [
      name,
      ...[holders, waiters].map((clients) => clients.map(({ entry }) => entry.key)),
      obstacles.map(({ key }) => key).sort(),
    ];
  });
  const listed = (await json(cluster, "lock", "--list", ...(prefix ? [prefix] : []))).map(
    ({ name, holders, waiters, blockers }) => [
      name,
      ...[holders, waiters].map((clients) => [...clients].map(({ key }) => key)),
      blockers.sort(),
    ],
  );
  assert.deepEqual(shown, listed, `locks with the prefix "${prefix}"`);
}

/** @param {Cluster} cluster @param {string} prefix */
async function compareServices(cluster, prefix) {
  const items = selected(await load(mirrorSource(READABLE, prefix, REGISTRATIONS)), prefix, REGISTRATIONS);
  const services = servicesOf(items);
  const shown = services.map(({ name, endpoints, healthy, inMaintenance }) =>
    [name, healthy, endpoints.length - healthy - inMaintenance, inMaintenance].join(" "),
  );
  const listed = (await json(cluster, "services")).map((it) =>
    [it.name, it.healthy, it.failing, it.maintenance].join(" "),
  );
  // A longer prefix also selects a service by the key of an endpoint.
  const isSelected = (/** @type {string} */ line) =>
    line.startsWith(prefix) || services.some(({ name }) => line.startsWith(`${name} `));
  assert.deepEqual(shown.sort(), listed.filter(isSelected).sort(), `services with the prefix "${prefix}"`);
  if (prefix) return;

  for (const { name, endpoints } of services.filter(({ healthy }) => healthy > 0)) {
    const resolved = (await json(cluster, "resolve", name)).map(({ address }) => address);
    assert.deepEqual(
      endpoints.filter(({ failure }) => !failure).map(({ address }) => address),
      resolved.sort(),
      name,
    );
  }
  const marks = await json(cluster, "maintenance", "list");
  assert.deepEqual(
    hostMarksOf(items).map(({ host }) => host),
    marks.flatMap(({ host }) => host ?? []),
  );
}

/** @param {Cluster} cluster */
async function compareJobs(cluster) {
  const secs = (/** @type {string} */ time) => Date.parse(time) / 1000;
  const shown = (await load(jobsSource(READABLE, "", ""))).jobs.map((job) => {
    const { verdict, newest, dueSecs } = standingOf(job, Date.now() / 1000);
    return [job.name, verdict, newest?.tickSecs ?? job.ticks?.last, dueSecs, job.skippedSecs];
  });
  const listed = await json(cluster, "once", "--list");
  assert.deepEqual(
    shown,
    listed.map((it) => [it.name, it.verdict, secs(it.newest_tick), secs(it.due), it.skipped.map(secs)]),
  );
}

/** @param {Cluster} cluster */
async function compareLeases(cluster) {
  const listed = (await cluster.run("lease", "list")).split("\n").slice(1, -1).sort();
  const shown = [];
  for (let page = 0; page * LEASES_PER_PAGE < listed.length; page++) {
    shown.push(...(await load(leasePageSource(READABLE, "", page))).leases.map(({ id }) => leaseId(id)));
  }
  assert.deepEqual(shown.sort(), listed);
}

/** @param {Cluster} cluster @param {string} text */
async function compareSearch(cluster, text) {
  const search = new Search(READABLE, "", text, false);
  while (!search.isComplete) await (search.done ? search.findMore() : search.step(signal));
  const keys = (await cluster.run("get", "!", "--from-key", "--keys-only")).split("\n");
  assert.deepEqual(
    search.matches.sort(),
    keys.filter((key) => key.toLowerCase().includes(text)),
    text,
  );
}

for (const kind of KINDS) {
  test(`the views' models agree with the commands: ${kind}`, async (t) => {
    if (!existsSync(GO_CLIENT)) return skip(t, "etcd's Go client is missing: tests/oracle/build builds it");
    const cluster = await Cluster.start(t, kind);
    if (!cluster) return;
    t.diagnostic(`KEYSTEAD_SEED=${SEED}`);
    const [link, { fetch }] = [await cluster.ui(), globalThis];
    t.mock.method(globalThis, "fetch", (/** @type {string} */ url, /** @type {RequestInit} */ init) =>
      fetch(new URL(url, link), init),
    );

    const filler = new Filler(cluster);
    for (let round = 0; round < ROUNDS; round++) {
      for (let step = 0; step < STEPS_PER_ROUND; step++) await filler.step();
      const locks = LOCKS.flatMap((name) => [`${name}/read`, `${name}${filler.pick(["", "/", "/write/"])}`]);
      const services = SERVICES.map((name) => `${name}${filler.pick(["", "/", "/f", "/1", "#"])}`);
      const text = filler.pick(["api", "read", "10.0", "/"]);
      // Running instances react to maintenance a moment later, and ticks become due.
      await eventually(async () => {
        for (const prefix of ["", ...locks]) await compareLocks(cluster, prefix);
        for (const prefix of ["", ...services]) await compareServices(cluster, prefix);
        await compareJobs(cluster);
        await compareLeases(cluster);
        await compareSearch(cluster, text);
      });
    }
  });
}
