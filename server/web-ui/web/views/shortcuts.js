// Keys that work in all views: `/` goes to the search field, and a digit opens the view at that place.

import { href } from "../dom/route.js";
import { VIEWS } from "./navigation.js";

/** @param {KeyboardEvent} event */
export function handleShortcut(event) {
  const isTyping =
    event.target instanceof Element && event.target.closest("input:not([type=checkbox]), textarea, dialog");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const view = /^\d$/.test(event.key) && VIEWS[Number(event.key) - 1];
  const search = event.key === "/" && document.querySelector("input[type=search]");
  if (view) location.hash = href(view.id);
  else if (search instanceof HTMLElement) search.focus();
  else return;
  event.preventDefault();
}
