// Reads metrics in Prometheus's text format.

export class Metrics {
  /** @type {Map<string, { labels: string, value: number }[]>} */
  #samples = new Map();

  /** @param {string} text */
  constructor(text) {
    for (const [, name = "", labels = "", value] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      const family = this.#samples.get(name) ?? [];
      family.push({ labels, value: Number(value) });
      this.#samples.set(name, family);
    }
  }

  /**
   * Adds up the samples of a family. Undefined if there are none.
   * @param {string} name
   * @param {string} [label] Selects samples, as in `le="0.5"`.
   */
  sum(name, label = "") {
    const samples = this.#samples.get(name)?.filter(({ labels }) => labels.includes(label)) ?? [];
    return samples.length > 0 ? samples.reduce((sum, { value }) => sum + value, 0) : undefined;
  }

  /**
   * The samples of a family, each with its labels by name.
   * @param {string} name
   */
  samples(name) {
    const unescaped = (/** @type {string} */ text) =>
      text.replace(/\\./g, (escape) => (escape === "\\n" ? "\n" : escape.slice(1)));
    return (this.#samples.get(name) ?? []).map(({ labels, value }) => {
      const pairs = labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g);
      return { labels: new Map(Array.from(pairs, ([, label, text = ""]) => [label, unescaped(text)])), value };
    });
  }

  /**
   * Estimates a quantile of what a histogram has observed since `earlier`, as Prometheus does. Undefined if it has
   * observed nothing.
   * @param {string} name
   * @param {number} quantile
   * @param {Metrics} earlier
   */
  quantileSince(name, quantile, earlier) {
    const buckets = (this.#samples.get(`${name}_bucket`) ?? []).map(({ labels, value }) => ({
      bound: Number(/le="([^"]+)"/.exec(labels)?.[1]),
      count: value - (earlier.sum(`${name}_bucket`, labels) ?? 0),
    }));
    const rank = quantile * (buckets.at(-1)?.count ?? 0);
    if (rank <= 0) return undefined;
    let below = { bound: 0, count: 0 };
    for (const bucket of buckets) {
      // The last bucket has no bound.
      if (Number.isNaN(bucket.bound)) break;
      if (bucket.count >= rank) {
        return below.bound + ((bucket.bound - below.bound) * (rank - below.count)) / (bucket.count - below.count);
      }
      below = bucket;
    }
    return below.bound;
  }
}
