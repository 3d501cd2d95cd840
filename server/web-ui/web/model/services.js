// Services and their endpoints, from the keys of their registrations:
//
//   SERVICE/ADDRESS, SERVICE/ADDRESS#ID   healthy, in the form of Go's `naming/endpoints`
//   SERVICE#failing/ADDRESS#ID            its check fails or it is in maintenance, and the value has the reason
//   SERVICE/ADDRESS#maintenance           an operator's mark, which stays while the instance is stopped
//   ROOT/#maintenance/HOST                the same for all instances of a host
//
// `client/tests/services.json` tests this file and the Rust client.

import { ascending } from "../api/ranges.js";
import { fromText } from "../formats/bytes.js";
import { formatJson, JsonObject, parseObject } from "../formats/json.js";
import { groupBy } from "./group.js";
import { decodeProcess, isUnixSecs } from "./process.js";

/** @import { Bytes } from "../formats/bytes.js" */
/** @import { Json } from "../formats/json.js" */
/** @import { Kind } from "./mirror.js" */
/** @import { Process } from "./process.js" */
/**
 * @typedef {object} Registration
 * @property {Bytes} service
 * @property {string} address
 * @property {Bytes} key
 * @property {bigint} modRevision
 * @property {bigint} lease
 * @property {string[]} metadata As in `zone: a`.
 * @property {Process | undefined} process
 * @property {{ reason: string, sinceSecs: number | undefined } | undefined} failure
 * @property {boolean} inMaintenance The failure has the operator's reason.
 */
/** @typedef {{ name: Bytes, endpoints: Registration[], healthy: number, inMaintenance: number }} Service */
/** @typedef {{ key: Bytes, prefix: Bytes, host: string, reason: string, sinceSecs: number | undefined }} HostMark */

/** How much of an endpoint's metadata is kept. Its key has the rest. */
const METADATA = { fields: 8, characters: 80 };

/** @type {Kind<Registration | HostMark>} */
export const REGISTRATIONS = {
  // The events of Kubernetes have leases too, and are many.
  mayBe: (key, lease) =>
    !key.startsWith("/registry/") && (lease !== 0n || /:\d+$|#maintenance($|\/)|#parked-/.test(key)),
  isGuess: true,
  groupOf: (item) => ("service" in item ? item.service : item.key),
  decode({ key, value, modRevision, lease }) {
    const fields = parseObject(value);
    const isFailing = fields?.string("Op") === "failing";
    const isMark = fields?.string("Op") === "maintenance";
    const address = fields?.string(isFailing || isMark ? "Address" : "Addr");
    const stored = fields?.string("Reason") ?? "";
    if (!fields || ((isFailing || isMark) && (fields.string("Reason") === undefined || !fields.has("Since"))))
      return undefined;
    if (isMark && !isUnixSecs(fields.number("Since"))) return undefined;
    if (isMark && address === undefined) return hostMark(key, fields);
    if (!address) return undefined;
    const service = serviceOf(key, fromText(address), fields.string("Op"));
    if (service === undefined) return undefined;
    const inMaintenance = isMark || (isFailing && fields.get("Maintenance") === true);
    const reason = isFailing && inMaintenance ? stored.replace(/^in maintenance(: )?/, "") : stored;
    return {
      service,
      address,
      key,
      modRevision,
      lease,
      metadata: summary(fields.get("Metadata") ?? null),
      process: decodeProcess(fields.object("Process")),
      failure: isFailing || isMark ? { reason, sinceSecs: fields.number("Since") } : undefined,
      inMaintenance,
    };
  },
};

/**
 * @param {Bytes} key
 * @param {JsonObject} fields
 * @returns {HostMark | undefined}
 */
function hostMark(key, fields) {
  const host = fields.string("Host") ?? "";
  const suffix = `#maintenance/${fromText(host)}`;
  if (!key.endsWith(suffix)) return undefined;
  const prefix = key.slice(0, -suffix.length);
  return { key, prefix, host, reason: fields.string("Reason") ?? "", sinceSecs: fields.number("Since") };
}

/**
 * An address may contain slashes, and users of Go's package may choose any name for the key of a healthy endpoint.
 * @param {Bytes} key
 * @param {Bytes} address
 * @param {string | undefined} op
 */
function serviceOf(key, address, op) {
  const strip = (/** @type {Bytes | undefined} */ name, /** @type {Bytes} */ suffix) =>
    name?.endsWith(suffix) ? name.slice(0, -suffix.length) : undefined;
  const name = op === "maintenance" ? strip(key, "#maintenance") : key;
  const parent = strip(name, `/${address}`) ?? strip(name?.replace(/#[^#/]*$/, ""), `/${address}`);
  if (op === "failing") return strip(parent, "#failing");
  return op === "maintenance" ? parent : (parent ?? /^(.*)\//s.exec(key)?.[1]);
}

/** @param {Json} metadata */
function summary(metadata) {
  if (metadata === null) return [];
  const inline = (/** @type {Json} */ json) =>
    typeof json === "string" ? json : formatJson(json).replace(/\n */g, " ");
  const parts =
    metadata instanceof JsonObject
      ? [...metadata].map(([name, field]) => `${name}: ${inline(field)}`)
      : [inline(metadata)];
  const cut = (/** @type {string} */ part) =>
    part.length > METADATA.characters ? `${part.slice(0, METADATA.characters)}…` : part;
  return [...parts.slice(0, METADATA.fields).map(cut), ...(parts.length > METADATA.fields ? ["…"] : [])];
}

/**
 * An address counts once, by its newest registration. It fails only if none of its registrations is healthy or in
 * maintenance.
 * @param {(Registration | HostMark)[]} all
 * @returns {Service[]} Those with a failing endpoint come first.
 */
export function servicesOf(all) {
  const rank = (/** @type {Registration} */ { failure, inMaintenance }) => (failure ? Number(inMaintenance) : 2);
  const registered = all.filter((entry) => "address" in entry);
  const services = [...groupBy(registered, ({ service }) => service)].map(([name, own]) => {
    own.sort((a, b) => rank(a) - rank(b) || ascending(a.modRevision, b.modRevision));
    const endpoints = [...new Map(own.map((registration) => [registration.address, registration])).values()];
    endpoints.sort((a, b) => rank(a) - rank(b) || ascending(a.address, b.address));
    const inMaintenance = endpoints.filter((endpoint) => endpoint.inMaintenance).length;
    return { name, endpoints, healthy: endpoints.filter(({ failure }) => !failure).length, inMaintenance };
  });
  const isWell = (/** @type {Service} */ service) => Number(service.healthy === service.endpoints.length);
  return services.sort((a, b) => isWell(a) - isWell(b) || ascending(a.name, b.name));
}

/**
 * The hosts in maintenance, whether or not an instance runs on them.
 * @param {(Registration | HostMark)[]} all
 */
export function hostMarksOf(all) {
  return all.filter((entry) => "host" in entry).sort((a, b) => ascending(a.key, b.key));
}
