// The address of a view is the fragment of the URL, as in `#/keys?key=config/app&tab=history`.

import { fromPrintable } from "../formats/bytes.js";
import { redraw } from "./redraw.js";

/** @typedef {Record<string, string | undefined>} Query Parameters that are empty or undefined are left out. */

/** Splits an address, by default the current one. */
export function route(hash = location.hash) {
  const [, view = "", search = ""] = /^#\/([^?]*)\??(.*)$/s.exec(hash) ?? [];
  /** @type {Query} */
  const query = Object.fromEntries(new URLSearchParams(search));
  return { view: view || "cluster", query };
}

/**
 * A parameter that holds a key or a prefix. Empty if it is missing.
 * @param {string} name
 */
export function bytesParameter(name) {
  return fromPrintable(route().query[name] ?? "");
}

/**
 * A parameter that holds a positive number, such as a revision. 0 if it is missing or invalid.
 * @param {string} name
 */
export function numberParameter(name) {
  const digits = route().query[name] ?? "";
  return /^[1-9]\d{0,17}$/.test(digits) ? BigInt(digits) : 0n;
}

/**
 * @param {string} view
 * @param {Query} query
 */
export function href(view, query = {}) {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value) search.set(name, value);
  return `#/${view}${search.size > 0 ? "?" : ""}${search.toString().replace(/%2F|%3A/g, decodeURIComponent)}`;
}

/**
 * The current address with some parameters changed.
 * @param {Query} changes
 */
export function hrefWith(changes) {
  const { view, query } = route();
  return href(view, { ...query, ...changes });
}

/**
 * Changes parameters without a new entry in the browser's history.
 * @param {Query} changes
 */
export function replaceQuery(changes) {
  history.replaceState(null, "", hrefWith(changes));
  redraw();
}
