// Starts the web UI. Imports run one way:
//
//   views/    one function for each screen, from the address and the data to elements
//   widgets/  the parts that several views share
//   model/    what the views show: how it is read, and when it is outdated
//   api/      calls and watches of etcd's JSON gateway
//   dom/      drawing, addresses, and the loops that keep data current
//   formats/  bytes, JSON, YAML and differences, without I/O
//   vendor/   unmodified files of other projects

import { render } from "./dom/element.js";
import { dropUnused, refresh } from "./dom/live.js";
import { redraw, startDrawing } from "./dom/redraw.js";
import { route } from "./dom/route.js";
import { app } from "./views/app.js";
import { followLogout } from "./views/login.js";
import { handleShortcut } from "./views/shortcuts.js";
import { dismissDialog, hasDraft } from "./widgets/dialog.js";
import { hideSecret } from "./widgets/secret.js";
import { applyTheme } from "./widgets/theme.js";

/** Ages and countdowns are shown in whole seconds. */
const CLOCK_MS = 1000;

const root = /** @type {HTMLElement} */ (document.getElementById("app"));

applyTheme();
followLogout();
startDrawing(() => {
  render(root, app());
  dropUnused();
});

addEventListener("hashchange", ({ oldURL }) => {
  dismissDialog();
  if (subject(new URL(oldURL).hash) !== subject(location.hash)) {
    scrollTo(0, 0);
    hideSecret();
  }
  redraw();
});
addEventListener("beforeunload", (event) => {
  if (hasDraft()) event.preventDefault();
});
addEventListener("keydown", handleShortcut);
addEventListener("online", refresh);
addEventListener("storage", followLogout);
addEventListener("pageshow", followLogout);
document.addEventListener("visibilitychange", refresh);
setInterval(() => document.hidden || redraw(), CLOCK_MS);

/**
 * What an address shows, without details such as the format.
 * @param {string} hash
 */
function subject(hash) {
  const { view, query } = route(hash);
  return [view, query["key"], query["page"], query["before"]].join();
}
