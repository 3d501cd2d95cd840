// The heading of a view, and the controls whose state is a parameter of the address.

import { h } from "../dom/element.js";
import { hrefWith, replaceQuery, route } from "../dom/route.js";
import { icon } from "./icon.js";

/** @import { Content } from "../dom/element.js" */

/** Typing changes the address after this pause, because each change starts new reads. */
const TYPING_PAUSE_MS = 200;

/** @type {{ parameter: string, text: string, timer: number } | undefined} */
let typed;

/**
 * @param {string} title
 * @param {Content} summary
 * @param {Content[]} controls
 */
export function heading(title, summary, ...controls) {
  return h("header.heading", h("div", h("h1", title), h("p.muted", summary)), h("div.actions", controls));
}

/**
 * @param {string} parameter
 * @param {string} label
 */
export function searchField(parameter, label) {
  const { view, query } = route();
  const oninput = (/** @type {{ target: HTMLInputElement }} */ { target: { value } }) => {
    clearTimeout(typed?.timer);
    const timer = setTimeout(() => {
      typed = undefined;
      if (route().view === view) replaceQuery({ [parameter]: value });
    }, TYPING_PAUSE_MS);
    typed = { parameter, text: value, timer };
  };
  const value = typed?.parameter === parameter ? typed.text : (query[parameter] ?? "");
  const names = { "aria-label": label, placeholder: label, "aria-keyshortcuts": "/" };
  const literal = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
  return h("div.search", icon("search"), h("input", { type: "search", value, oninput, ...names, ...literal }));
}

/**
 * Links that set a parameter to one of a few values.
 * @param {"tabs" | "segments"} look
 * @param {string} label
 * @param {string} parameter
 * @param {string} current
 * @param {[value: string, title: string][]} options
 */
export function choice(look, label, parameter, current, options) {
  const links = options.map(([value, title]) =>
    h("a", { href: hrefWith({ [parameter]: value }), "aria-current": value === current && "true" }, title),
  );
  return h(`nav.${look}`, { "aria-label": label }, links);
}
