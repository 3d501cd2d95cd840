// Services and their endpoints, from the keys of their registrations:
//
//   SERVICE/ADDRESS, SERVICE/ADDRESS#ID   healthy, in the form of Go's `naming/endpoints`
//   SERVICE#failing/ADDRESS#ID            its check fails, and the value has the reason

import { ascending } from "../api/ranges.js";
import { fromText } from "../formats/bytes.js";
import { formatJson, JsonObject, parseObject } from "../formats/json.js";
import { groupBy } from "./group.js";
import { decodeProcess } from "./process.js";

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
 */
/** @typedef {{ name: Bytes, endpoints: Registration[], healthy: number }} Service */

const FAILING = "#failing";

/** How much of an endpoint's metadata is kept. Its key has the rest. */
const METADATA = { fields: 8, characters: 80 };

/**
 * @param {boolean} readsAll Whether to read each value. Otherwise a key needs a lease or a port in its name.
 * @returns {Kind<Registration>}
 */
export function registrations(readsAll) {
  return {
    // The events of Kubernetes have leases too, and are many.
    mayBe: (key, lease) => readsAll || (!key.startsWith("/registry/") && (lease !== 0n || /:\d+$/.test(key))),
    decode({ key, value, modRevision, lease }) {
      const fields = parseObject(value);
      const isFailing = fields?.string("Op") === "failing";
      const address = fields?.string(isFailing ? "Address" : "Addr");
      if (!fields || !address || !key.includes("/")) return undefined;
      const parent = parentOf(key, fromText(address));
      if (isFailing && !parent.endsWith(FAILING)) return undefined;
      return {
        service: isFailing ? parent.slice(0, -FAILING.length) : parent,
        address,
        key,
        modRevision,
        lease,
        metadata: summary(fields.get("Metadata") ?? null),
        process: decodeProcess(fields.object("Process")),
        failure: isFailing ? { reason: fields.string("Reason") ?? "", sinceSecs: fields.number("Since") } : undefined,
      };
    },
  };
}

/**
 * An address may contain slashes, and users of Go's package may choose any name for the key.
 * @param {Bytes} key
 * @param {Bytes} address
 */
function parentOf(key, address) {
  const named = [key, key.replace(/#[^#/]*$/, "")].find((name) => name.endsWith(`/${address}`));
  return named ? named.slice(0, -address.length - 1) : key.slice(0, key.lastIndexOf("/"));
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
  return parts.slice(0, METADATA.fields).map((part) => part.slice(0, METADATA.characters));
}

/**
 * An address counts once, by its newest registration. It fails only if none of its registrations is healthy.
 * @param {Iterable<Registration>} all
 * @returns {Service[]} Those with a failing endpoint come first.
 */
export function servicesOf(all) {
  const services = [...groupBy(all, ({ service }) => service)].map(([name, own]) => {
    own.sort((a, b) => Number(!a.failure) - Number(!b.failure) || ascending(a.modRevision, b.modRevision));
    const endpoints = [...new Map(own.map((registration) => [registration.address, registration])).values()];
    endpoints.sort((a, b) => Number(!a.failure) - Number(!b.failure) || ascending(a.address, b.address));
    return { name, endpoints, healthy: endpoints.filter(({ failure }) => !failure).length };
  });
  const isWell = (/** @type {Service} */ service) => Number(service.healthy === service.endpoints.length);
  return services.sort((a, b) => isWell(a) - isWell(b) || ascending(a.name, b.name));
}
