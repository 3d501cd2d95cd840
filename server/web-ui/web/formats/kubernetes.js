// Recognises the values of Kubernetes' API server: protobuf for built-in kinds, JSON for custom resources, and
// encrypted ones. The web UI has no schemas of the kinds, so most fields of a protobuf object keep their numbers.

import { printable, toText } from "./bytes.js";
import { JsonNumber, JsonObject } from "./json.js";
import { readFields } from "./protobuf.js";

/** @import { Bytes } from "./bytes.js" */
/** @import { Json } from "./json.js" */
/**
 * The known fields of a message, by their numbers.
 * @typedef {Record<number, [name: string, type?: "map" | "time" | Schema]>} Schema
 */

const MAGIC = "k8s\0";

/** Deeper messages are shown as bytes. */
const MAX_DEPTH = 24;

/** @type {Schema} */
const METADATA = {
  1: ["name"],
  2: ["generateName"],
  3: ["namespace"],
  4: ["selfLink"],
  5: ["uid"],
  6: ["resourceVersion"],
  7: ["generation"],
  8: ["creationTimestamp", "time"],
  9: ["deletionTimestamp", "time"],
  11: ["labels", "map"],
  12: ["annotations", "map"],
  13: ["ownerReferences", { 1: ["kind"], 3: ["name"], 4: ["uid"], 5: ["apiVersion"] }],
  14: ["finalizers"],
  17: ["managedFields"],
};

/** @type {Schema} */
const LEASE_SPEC = {
  1: ["holderIdentity"],
  2: ["leaseDurationSeconds"],
  3: ["acquireTime", "time"],
  4: ["renewTime", "time"],
  5: ["leaseTransitions"],
};

/** @type {Record<string, Schema>} */
const KINDS = {
  ConfigMap: { 2: ["data", "map"], 3: ["binaryData", "map"] },
  Secret: { 2: ["data", "map"], 3: ["type"] },
  Lease: { 2: ["spec", LEASE_SPEC] },
};

/**
 * Describes an object, as in "Deployment (apps/v1)". Undefined for other values.
 * @param {Bytes} value
 * @param {Json | undefined} document The value as JSON, or from `decodeObject`.
 */
export function kindOf(value, document) {
  const provider = /^k8s:enc:(\w+):/.exec(value)?.[1];
  if (provider) return `Encrypted object (${provider})`;
  if (!(document instanceof JsonObject)) return undefined;
  const [kind, version] = [document.string("kind"), document.string("apiVersion")];
  return kind && version ? `${kind} (${version})` : undefined;
}

/**
 * Decodes an object that is stored as protobuf. Undefined for other values.
 * @param {Bytes} value
 */
export function decodeObject(value) {
  if (!value.startsWith(MAGIC)) return undefined;
  const [type, body] = firstTwo(value.slice(MAGIC.length));
  const [version, kind] = firstTwo(type);
  const object = message(body, { 1: ["metadata", METADATA], ...KINDS[kind] }, 0);
  if (!kind || !object) return undefined;
  return new JsonObject([["apiVersion", printable(version)], ["kind", printable(kind)], ...object]);
}

/**
 * @param {Bytes} bytes
 * @param {Schema} schema
 * @param {number} depth
 * @returns {JsonObject | undefined}
 */
function message(bytes, schema, depth) {
  const fields = depth < MAX_DEPTH ? readFields(bytes) : undefined;
  if (!fields) return undefined;
  const object = new JsonObject();
  for (const { number, value } of fields) {
    // Kubernetes also writes the strings that are not set.
    if (value === "") continue;
    const [name, type] = schema[number] ?? [`field ${number}`];
    if (typeof value === "bigint") append(object, name, new JsonNumber(String(value)));
    else if (type === "time") append(object, name, time(value));
    else if (type === "map") {
      const [key, entry] = firstTwo(value);
      object.set(name, (object.object(name) ?? new JsonObject()).set(printable(key), text(entry)));
    } else {
      const nested = type || /^\p{Cc}/u.test(value) || !isText(value);
      append(object, name, (nested ? message(value, type ?? {}, depth + 1) : undefined) ?? text(value));
    }
  }
  return object;
}

/**
 * Adds a field. One that occurs again becomes a list.
 * @param {JsonObject} object
 * @param {string} name
 * @param {Json} value
 */
function append(object, name, value) {
  const earlier = object.get(name);
  if (Array.isArray(earlier)) earlier.push(value);
  else object.set(name, earlier === undefined ? value : [earlier, value]);
}

/**
 * The fields 1 and 2 of a message, which are empty if they are missing.
 * @param {Bytes} bytes
 * @returns {[Bytes, Bytes]}
 */
function firstTwo(bytes) {
  const fields = readFields(bytes) ?? [];
  const field = (/** @type {number} */ wanted) => String(fields.find(({ number }) => number === wanted)?.value ?? "");
  return [field(1), field(2)];
}

/** @param {Bytes} bytes */
function time(bytes) {
  const date = new Date(Number(firstTwo(bytes)[0]) * 1000);
  return Number.isNaN(date.getTime()) ? null : date.toISOString().replace(".000", "");
}

/** @param {Bytes} bytes */
function isText(bytes) {
  return !/[^\P{Cc}\t\n]/u.test(toText(bytes) ?? "\0");
}

/** @param {Bytes} bytes */
function text(bytes) {
  return (isText(bytes) ? toText(bytes) : undefined) ?? printable(bytes);
}
