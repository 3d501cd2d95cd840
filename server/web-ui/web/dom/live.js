// Keeps the data on the screen current. A view asks for its data by an id each time it is drawn. The first request
// starts the loading, and it stops with the first drawing that does not ask. A hidden tab loads nothing.

import { redraw } from "./redraw.js";

/**
 * @template T
 * @typedef {object} Feed
 * @property {AbortSignal} signal
 * @property {T | undefined} previous The value that is shown.
 * @property {(value: T) => void} publish Shows a value at once.
 */
/**
 * @template T
 * @typedef {object} Source
 * @property {(feed: Feed<T>) => Promise<T>} load
 * @property {number | ((value: T, feed: Feed<T>) => Promise<unknown>)} outdated After how many milliseconds the value
 *   must be loaded again, or a function that waits for that moment.
 */
/** @typedef {{ done: boolean, step: (signal: AbortSignal) => Promise<void> }} Steps Long work, in short calls. */

/**
 * However soon data changes, the next load waits five times as long as the last one took, within bounds. The upper
 * one is added to that time, so that a long scan does not follow the last one at once.
 */
const REST = { factor: 5, minMs: 250, maxMs: 10_000 };

/** The pause after a failure. Where watches do not work, it is also how often the data is read. */
const RETRY_MS = 2000;

/** @type {Map<string, { start: () => void, stop: () => void }>} */
const running = new Map();
/** @type {Set<string>} */
const used = new Set();

/**
 * Data that is loaded again whenever it is outdated.
 * @template T
 */
export class Live {
  /** @type {T | undefined} */
  value;
  /**
   * Why the last load failed. The value before it stays, unless the error has `endsAccess`.
   * @type {Error | undefined}
   */
  error;
  #stopper = new AbortController();

  /** @param {Source<T>} source */
  constructor(source) {
    this.source = source;
  }

  /** Loads the value now. */
  start() {
    this.stop();
    this.#stopper = new AbortController();
    void this.#run(this.#stopper.signal);
  }

  stop() {
    this.#stopper.abort();
  }

  /** @param {AbortSignal} stopped */
  async #run(stopped) {
    while (!stopped.aborted) {
      const round = new AbortController();
      const signal = AbortSignal.any([stopped, round.signal]);
      const show = (/** @type {T | undefined} */ value, /** @type {Error | undefined} */ error = undefined) => {
        if (signal.aborted) return;
        [this.value, this.error] = [value, error];
        redraw();
      };
      const feed = { signal, previous: this.value, publish: show };
      const started = performance.now();
      try {
        const value = await this.source.load(feed);
        show(value);
        await this.#wait(value, feed, performance.now() - started);
      } catch (error) {
        const failure = /** @type {Error & { endsAccess?: boolean }} */ (error);
        show(failure.endsAccess ? undefined : this.value, failure);
        await sleep(RETRY_MS, signal);
      }
      round.abort();
    }
  }

  /**
   * @param {T} value
   * @param {Feed<T>} feed
   * @param {number} loadMs
   */
  async #wait(value, feed, loadMs) {
    const { outdated } = this.source;
    if (typeof outdated === "number") return sleep(Math.max(outdated, loadMs), feed.signal);
    const rest = sleep(Math.min(Math.max(REST.factor * loadMs, REST.minMs), loadMs + REST.maxMs), feed.signal);
    await outdated(value, feed).catch(() => sleep(RETRY_MS, feed.signal));
    return rest;
  }
}

/**
 * Long work that the user can stop and continue. It leaves the server alone for half of the time.
 * @template {Steps} T
 */
export class Task {
  /** @type {Error | undefined} */
  error;
  #begin;
  #stopper = new AbortController();

  /**
   * @param {() => T} begin
   * @param {boolean} isPaused
   */
  constructor(begin, isPaused) {
    this.#begin = begin;
    this.work = begin();
    this.isPaused = isPaused;
  }

  repeat() {
    this.work = this.#begin();
    this.resume();
  }

  pause() {
    this.isPaused = true;
    this.stop();
  }

  resume() {
    this.isPaused = false;
    this.start();
  }

  start() {
    this.stop();
    this.#stopper = new AbortController();
    if (!this.isPaused) void this.#run(this.#stopper.signal);
  }

  stop() {
    this.#stopper.abort();
  }

  /** @param {AbortSignal} signal */
  async #run(signal) {
    while (!this.work.done && !signal.aborted) {
      const started = performance.now();
      this.error = await this.work.step(signal).then(
        () => undefined,
        (/** @type {unknown} */ error) => (signal.aborted ? undefined : /** @type {Error} */ (error)),
      );
      redraw();
      await sleep(this.error ? RETRY_MS : performance.now() - started, signal);
    }
  }
}

/**
 * @template T
 * @param {string} id
 * @param {Source<T>} source Replaces the source of earlier drawings from the next load on.
 */
export function follow(id, source) {
  const live = use(id, () => new Live(source));
  live.source = source;
  return live;
}

/**
 * @template {Steps} T
 * @param {string} id
 * @param {() => T} begin
 */
export function perform(id, begin, { isPaused = false } = {}) {
  return use(id, () => new Task(begin, isPaused));
}

/**
 * @template {{ start: () => void, stop: () => void }} T
 * @param {string} id
 * @param {() => T} create
 */
function use(id, create) {
  used.add(id);
  const existing = running.get(id);
  if (existing) return /** @type {T} */ (existing);
  const created = create();
  running.set(id, created);
  if (!document.hidden) created.start();
  return created;
}

/** Stops and forgets what was not asked for since the last call. */
export function dropUnused() {
  for (const [id, loader] of running) {
    if (used.has(id)) continue;
    loader.stop();
    running.delete(id);
  }
  used.clear();
}

/** Drops all data. The next drawing loads what it needs. */
export function forgetAll() {
  used.clear();
  dropUnused();
  redraw();
}

/** Loads everything again now, or stops everything if the tab is hidden. */
export function refresh() {
  for (const loader of running.values()) {
    if (document.hidden) loader.stop();
    else loader.start();
  }
}

/**
 * Ends early if the signal aborts.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export function sleep(ms, signal) {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", wake);
  });
}
