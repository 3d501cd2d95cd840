// The busiest clients and keys of all members, and what fills the store.

import { ALL_KEYS } from "../api/ranges.js";
import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { href, route } from "../dom/route.js";
import { fromText, printable } from "../formats/bytes.js";
import { count, number, percent, rate, size } from "../formats/units.js";
import { clusterSource } from "../model/cluster.js";
import { disconnect, leasesOf, loadSource } from "../model/load.js";
import { spaceSource } from "../model/space.js";
import { changeButton, changesAllowed } from "../widgets/changes.js";
import { choice, heading } from "../widgets/controls.js";
import { openDialog } from "../widgets/dialog.js";
import { empty, loaded, notice } from "../widgets/notice.js";
import { pathLink, spaceReport } from "../widgets/space.js";
import { bar, blank, table } from "../widgets/table.js";

/** @import { Access } from "../model/access.js" */
/** @import { Client, Load, Missing, Path } from "../model/load.js" */

const SHOWN_ROWS = 15;

/** @type {Record<string, { title: string, of: (client: Client) => number }>} */
const ORDERS = {
  calls: { title: "Calls", of: ({ calls }) => calls },
  bytes: { title: "Bytes", of: ({ receivedBytes, sentBytes }) => receivedBytes + sentBytes },
  watches: { title: "Watches", of: ({ watches }) => watches },
  leases: { title: "Leases", of: leasesOf },
};

/** @param {Access} access */
export function topView({ context }) {
  const { sort = "", each } = route().query;
  const order = Object.hasOwn(ORDERS, sort) ? sort : "calls";
  const byConnection = each === "connection";
  return [
    heading("Top", "Who has loaded the cluster in the last 5 to 10 seconds, and what fills its store."),
    loaded(follow("cluster", clusterSource(context)), (cluster) =>
      loaded(follow(`load ${byConnection}`, loadSource(context, cluster, byConnection)), (load) => {
        const { counted, missing } = load;
        if (counted.length === 0) return nothingCounted(missing);
        return [missing.map(leftOut), clients(load, order, byConnection), paths(load, order), space()];
      }),
    ),
  ];
}

/** @param {Missing[]} missing */
function nothingCounted(missing) {
  if (missing.some(({ cause }) => cause === "denied")) {
    return empty("user", "Only root sees other clients", "Log in as a user with the role root.");
  }
  if (!missing.some(({ cause }) => cause === "unsupported")) return missing.map(leftOut);
  return [
    empty(
      "top",
      "This cluster does not count its clients",
      "It is etcd or an older Keystead, which cannot list or disconnect its clients, or measure its history.",
    ),
    h("p", h("a", { href: href("keys") }, "Keys"), " shows the size of each prefix, without its history."),
  ];
}

/** @param {Missing} missing */
function leftOut({ member, cause }) {
  const why = {
    unsupported: "its release does not count them. Upgrade it.",
    denied: "it refuses this user.",
    unreachable: "it does not respond to the web UI. If it runs, keystead top or keystead ui may reach it.",
  };
  return notice("warning", `The clients of ${member.name} are left out: ${why[cause]}`);
}

/**
 * @param {Load} load
 * @param {string} order
 * @param {boolean} byConnection
 */
function clients({ clients: all, counted }, order, byConnection) {
  const measure = ORDERS[order]?.of ?? leasesOf;
  const shown = all.toSorted((a, b) => measure(b) - measure(a) || b.calls - a.calls).slice(0, SHOWN_ROWS);
  const total = (/** @type {(client: Client) => number} */ of) => all.reduce((sum, client) => sum + of(client), 0);
  const whole = total(measure) || 1;
  const [calls, connections] = [Math.round(total((it) => it.calls)), total((it) => it.connections)];
  const members = counted.map(({ name }) => name).join(", ");
  /** @type {[string, string][]} */
  const orders = Object.entries(ORDERS).map(([value, { title }]) => [value, title]);
  return h(
    "section.card.load",
    { "aria-label": "Clients" },
    h(
      "header",
      h("h2", "Clients"),
      choice("segments", "Order", "sort", order, orders),
      choice("segments", "Rows", "each", byConnection ? "connection" : "", [
        ["", "By client"],
        ["connection", "By connection"],
      ]),
    ),
    table("Clients", shown, ({ id }) => id, [
      { title: "Client", cell: clientName },
      { title: "Share", cell: (client) => gauge(measure(client) / whole) },
      { title: "Calls", type: "number", cell: ({ calls }) => rate(calls) },
      { title: "Errors", type: "number", cell: ({ errors }) => (errors > 0 ? rate(errors) : blank()) },
      { title: "In", type: "number", cell: ({ receivedBytes }) => byteRate(receivedBytes) },
      { title: "Out", type: "number", cell: ({ sentBytes }) => byteRate(sentBytes) },
      { title: "Watches", type: "number", cell: ({ watches }) => number(watches) },
      { title: "Leases", type: "number", cell: (client) => number(leasesOf(client)) },
      changesAllowed() && { title: "Action", type: "action", cell: disconnectButton },
    ]),
    quieterRows(all.length - shown.length),
    h("p.footnote", `${count(calls, "call")} a second and ${count(connections, "connection")} at ${members}.`),
  );
}

/** @param {Client} client */
function clientName({ name, connections }) {
  const open = connections > 0 ? name.port === 0 && count(connections, "connection") : "no open connection";
  const details = [visible(name.program), open];
  return [
    h("span", name.user && [h("strong", visible(name.user)), " "], h("span.name", addressOf(name))),
    h("p.footnote", details.filter(Boolean).join(", ")),
  ];
}

/** @param {Client["name"]} name */
function addressOf({ host, port }) {
  if (host === "") return "All others";
  if (host === "@") return "Unix socket";
  return port === 0 ? host : `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/**
 * Clients choose these names, so they may hide characters.
 * @param {string} text
 */
function visible(text) {
  return printable(fromText(text));
}

/** @param {Client} client */
function disconnectButton(client) {
  const { host, user, program } = client.name;
  const which = [
    `from ${addressOf(client.name)}`,
    user ? `as ${visible(user)}` : "without a user",
    program ? `by ${visible(program)}` : "and without a program's name",
  ].join(" ");
  const run = async () => `Closed ${count(await disconnect(client), "connection")}.`;
  const confirm = () =>
    openDialog(() => ({
      title: "Disconnect a client",
      shows: ALL_KEYS,
      body: [
        h(
          "p",
          `This closes the connections ${which}, currently ${number(client.connections)}, and cancels their calls and watches.`,
        ),
        h("p.footnote", "Most clients connect again at once. To keep one out, delete its user."),
      ],
      action: { label: "Close connections", isDangerous: true, run },
    }));
  return host !== "" && client.connections > 0 && changeButton("Disconnect", confirm, { isDangerous: true });
}

/**
 * @param {Load} load
 * @param {string} order
 */
function paths({ paths: all }, order) {
  const measure = (/** @type {Path} */ { reads, writes, bytes }) => (order === "bytes" ? bytes : reads + writes);
  const whole = all.reduce((sum, path) => sum + measure(path), 0);
  const shown = all.toSorted((a, b) => measure(b) - measure(a)).slice(0, SHOWN_ROWS);
  return h(
    "section.card.usage",
    { "aria-label": "Busiest keys" },
    h("header", h("h2", "Busiest keys")),
    all.length === 0
      ? h("p.footnote", "No key was read or written.")
      : table("Busiest keys", shown, ({ path }) => path, [
          { title: "Key or prefix", cell: pathName },
          { title: "Share", cell: (path) => gauge(measure(path) / whole) },
          { title: "Reads", type: "number", cell: ({ reads }) => rate(reads) },
          { title: "Writes", type: "number", cell: ({ writes }) => rate(writes) },
          { title: "Bytes", type: "number", cell: ({ bytes }) => byteRate(bytes) },
        ]),
    quieterRows(all.length - shown.length),
  );
}

/** @param {number} hidden */
function quieterRows(hidden) {
  return hidden > 0 && h("p.footnote", `${count(hidden, "quieter row is", "quieter rows are")} not shown.`);
}

/** @param {Path} row */
function pathName({ path }) {
  if (path === "\0") return "Ranges over all keys";
  return path ? pathLink(path) : h("span.muted", "All other keys");
}

function space() {
  return h(
    "section.card",
    { "aria-label": "Space" },
    h("header", h("h2", "What fills the store")),
    loaded(follow("space ", spaceSource("")), (value) =>
      value
        ? spaceReport("", value)
        : h("p.footnote", "The member that serves the web UI runs a release that cannot measure it."),
    ),
  );
}

/** @param {number} share */
function gauge(share) {
  return h("span.gauge", bar(share), percent(share));
}

/** @param {number} perSecond */
function byteRate(perSecond) {
  return `${size(Math.round(perSecond))}/s`;
}
