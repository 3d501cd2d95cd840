// Light or dark. The web UI follows the system until the user chooses the other one.

import { h } from "../dom/element.js";
import { icon } from "./icon.js";

const ITEM = "keystead.theme";

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

export function applyTheme() {
  try {
    document.documentElement.dataset["theme"] = localStorage.getItem(ITEM) ?? "";
  } catch {
    // The browser forbids storage.
  }
}

export function themeButton() {
  const { dataset } = document.documentElement;
  const system = systemIsDark.matches ? "dark" : "light";
  const other = (dataset["theme"] || system) === "dark" ? "light" : "dark";
  const onclick = () => {
    dataset["theme"] = other === system ? "" : other;
    try {
      localStorage.setItem(ITEM, dataset["theme"]);
    } catch {
      // The choice lasts until the next reload.
    }
  };
  const label = `Use the ${other} theme`;
  return h("button.quiet.square", { onclick, "aria-label": label, title: label }, icon("theme"));
}
