// The frame around the views: navigation, the switch for changes, and the banner about the connection.

import { failedAs, LINK_EXPIRED } from "../api/gateway.js";
import { session } from "../api/session.js";
import { h } from "../dom/element.js";
import { follow, forgetAll } from "../dom/live.js";
import { href, route } from "../dom/route.js";
import { accessSource } from "../model/access.js";
import { NO_LEADER, statusSource } from "../model/status.js";
import { REGAIN_QUORUM } from "../model/verdict.js";
import { changesSwitch } from "../widgets/changes.js";
import { copy } from "../widgets/clipboard.js";
import { dialog } from "../widgets/dialog.js";
import { icon } from "../widgets/icon.js";
import { announcements, empty, loaded, notice } from "../widgets/notice.js";
import { themeButton } from "../widgets/theme.js";
import { loginView, logOut, recordViewer } from "./login.js";
import { codeOf, VIEWS } from "./navigation.js";

/** @import { Context } from "../api/wire.d.ts" */
/** @import { Live } from "../dom/live.js" */
/** @import { Access } from "../model/access.js" */
/** @import { Status } from "../model/status.js" */
/** @import { Tone } from "../widgets/notice.js" */

/** The readable ranges with which the views were last drawn. */
let drawnRanges = "";

export function app() {
  if (session.challenge) {
    setTitle("Log in");
    return loginView();
  }
  const access = follow("access", accessSource);
  const status = follow("status", statusSource);
  if (access.value) {
    recordViewer(access.value.user);
    followPermissions(access.value);
  }
  const { view: id, query } = route();
  const view = VIEWS.find((candidate) => candidate.id === id);
  setTitle(query["key"] ?? query["prefix"], view?.title);
  const code = view && codeOf(view);
  const content = loaded(access, (value) =>
    code
      ? loaded(code, (draw) => draw(value))
      : empty("search", "There is no such view", "Choose one from the navigation."),
  );
  const isLost = failedAs(status.error, "unavailable");
  return [
    h("button.skip", { onclick: () => document.querySelector("main")?.focus() }, "Skip to the content"),
    h(
      "header.sidebar",
      h("a.brand", { href: href("cluster") }, h("img", { src: "icon.svg", alt: "" }), "Keystead"),
      navigation(id),
      settings(access.value, status),
    ),
    h("div.content", banner(status, id), h("main", { key: id, tabindex: -1, class: isLost && "stale" }, content)),
    dialog(),
    announcements(),
  ];
}

/** @param {(string | undefined)[]} parts */
function setTitle(...parts) {
  const title = [...parts, "Keystead"].filter(Boolean).join(" · ");
  if (document.title !== title) document.title = title;
}

/**
 * Drops all data after this drawing, if the user may now read other keys.
 * @param {Access} access
 */
function followPermissions({ readable }) {
  const ranges = JSON.stringify(readable);
  if (drawnRanges && drawnRanges !== ranges) queueMicrotask(forgetAll);
  drawnRanges = ranges;
}

/** @param {string} current */
function navigation(current) {
  const links = VIEWS.map(({ id, title, iconName }) =>
    h("a", { href: href(id), "aria-current": id === current && "page" }, icon(iconName), title),
  );
  return h("nav.views", { "aria-label": "Views" }, links);
}

/**
 * @param {Access | undefined} access
 * @param {Live<Status>} status
 */
function settings(access, status) {
  const [tone, state] =
    status.error && !failedAs(status.error, "denied")
      ? ["bad", status.error.message === NO_LEADER ? "No leader" : "Offline"]
      : (status.value ?? status.error)
        ? ["good", "Live"]
        : ["neutral", "Connecting"];
  return h(
    "div.settings",
    access && changesSwitch(access.context, status.value),
    access?.user !== undefined &&
      h(
        "p.account",
        icon("user"),
        h("span.name", access.user),
        session.login && h("button.quiet", { onclick: logOut }, "Log out"),
      ),
    h("div.tools", h(`p.connection.${tone}`, h("span", state)), access && linkButton(access.context), themeButton()),
  );
}

/** @param {Context} context */
function linkButton(context) {
  // The path of `keystead ui` is its secret.
  const onclick = () =>
    context.server === "command"
      ? copy(location.hash || href("cluster"), "Copied the end of the link, without its secret.")
      : copy(location.href, "Copied the link.");
  return h("button.quiet.square", { onclick, "aria-label": "Copy link", title: "Copy link" }, icon("link"));
}

/**
 * @param {Live<Status>} status
 * @param {string} view
 */
function banner({ value, error }, view) {
  let message;
  if (error?.message === NO_LEADER) {
    message = notice("bad", h("strong", "There is no leader, so logins and writes fail."), ` ${REGAIN_QUORUM}`);
  } else if (error && failedAs(error, "unavailable")) {
    message = notice(
      "bad",
      h("strong", "Connection lost"),
      `: ${error.message}. What you see may be out of date.`,
      error.message !== LINK_EXPIRED && " Reconnecting…",
    );
  } else if (value && view !== "cluster") {
    const [tone, text] = caveat(value) ?? [];
    message = tone && notice(tone, text, " ", h("a", { href: href("cluster") }, "See the cluster."));
  }
  return message && h("div.banner", message);
}

/**
 * What the reader of any view must know about the member that serves the web UI.
 * @param {Status} status
 * @returns {[Tone, string] | undefined}
 */
function caveat({ leader, alarms: [alarm], role, isLearner, withdrawn }) {
  if (leader === 0n) return ["bad", "This member knows no leader, so its data may be out of date, and changes fail."];
  if (withdrawn) return ["bad", "This member is out of service."];
  if (alarm) return ["bad", `The alarm ${alarm.type} is raised.`];
  if (role === "demoted") return ["warning", "This cluster is demoted, and serves no data."];
  if (role === "loading") return ["warning", "This standby is loading a snapshot, and serves no data yet."];
  if (role === "standby")
    return ["warning", "This is a standby: its data may be behind its source, and it does not accept writes."];
  return isLearner
    ? ["warning", "This member is a learner, which does not accept writes and serves only limited data."]
    : undefined;
}
