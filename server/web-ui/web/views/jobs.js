// The jobs of `keystead once`, with their last runs.

import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { bytesParameter, route } from "../dom/route.js";
import { printable } from "../formats/bytes.js";
import { count, duration, latency } from "../formats/units.js";
import { jobsSource, MAX_JOBS, standingOf } from "../model/jobs.js";
import { heading, searchField } from "../widgets/controls.js";
import { exactTime, keyLink, processName, relativeTime } from "../widgets/links.js";
import { badge, empty, limitedView, loaded } from "../widgets/notice.js";
import { blank, facts } from "../widgets/table.js";

/** @import { Access } from "../model/access.js" */
/** @import { Job } from "../model/jobs.js" */
/** @import { Tone } from "../widgets/notice.js" */

/** @type {Record<Job["state"], [Tone | "accent", string]>} */
const OUTCOMES = {
  running: ["accent", "Running"],
  started: ["neutral", "Started; only the primary's leader knows whether it still runs"],
  succeeded: ["good", "Succeeded"],
  failed: ["bad", "Failed"],
  died: ["bad", "Died without a result"],
};

/** The escape sequences with which programs colour their output. */
const COLOURS = /\p{Cc}\[[\d;]*m/gu;

/** The output of a failed run is unfolded if it is this short. */
const SHORT_OUTPUT = { lines: 10, characters: 1000 };

/** @param {Access} access */
export function jobsView(access) {
  const namespace = bytesParameter("namespace");
  const text = route().query["q"] ?? "";
  const live = follow(JSON.stringify(["jobs", namespace, text]), jobsSource(access.readable, namespace, text));
  const none = text ? "No job has this name" : namespace ? "No job has run in this namespace" : "No job has run";
  return [
    heading(
      "Jobs",
      "Scheduled jobs and their last runs.",
      searchField("q", "Find by name"),
      searchField("namespace", "Namespace"),
    ),
    limitedView(access, "jobs"),
    loaded(live, ({ jobs, isTruncated }) => [
      jobs.length > 0
        ? jobs.map(card)
        : empty(
            "job",
            access.isLimited ? "This user sees no job" : none,
            "A job appears here with its first run.",
            "keystead once --cron '0 3 * * *' report -- make report",
          ),
      isTruncated && h("p.footnote", `These are the first ${MAX_JOBS} jobs. Find the others by name.`),
    ]),
  ];
}

/** @param {Job} job */
function card(job) {
  const { key, name, process, everySecs, cron, ticks, skippedSecs, result } = job;
  const { newest, dueSecs, isOverdue, verdict } = standingOf(job, Date.now() / 1000);
  const [tone, outcome] = newest ? OUTCOMES[newest.hasFailed ? "failed" : "succeeded"] : outcomeOf(job);
  const tickSecs = newest?.tickSecs ?? ticks?.last;
  return h(
    "section.card.job",
    { key, "aria-label": printable(name) },
    h(
      "header",
      h("h2", keyLink(key, printable(name))),
      isOverdue && badge("warning", "Overdue"),
      !(verdict === "overdue" && tone === "good") && badge(tone, outcome),
      h("p.muted", cron ?? `Every ${duration(everySecs)}`),
    ),
    facts([
      ["Newest tick", tickSecs === undefined ? blank() : exactTime(tickSecs)],
      [dueSecs * 1000 < Date.now() ? "Became due" : "Due again", relativeTime(dueSecs)],
      ["Last started", relativeTime(process.sinceSecs)],
      ["Took", result ? latency(result.tookSecs) : blank()],
      ["Process", processName(process)],
    ]),
    newest &&
      ticks &&
      h(
        "p.footnote",
        "The last run was for another tick, ",
        exactTime(ticks.last),
        result ? `, and exited with code ${result.exitCode}.` : `: ${outcomeOf(job)[1].toLowerCase()}.`,
      ),
    skippedSecs.length > 0 &&
      h(
        "details",
        h("summary", count(skippedSecs.length, "skipped tick")),
        h(
          "ul.ticks",
          skippedSecs.toReversed().map((secs) => h("li", exactTime(secs))),
        ),
      ),
    result && output(result),
  );
}

/**
 * @param {Job} job
 * @returns {[Tone | "accent", string]}
 */
function outcomeOf({ state, result }) {
  const [tone, text] = OUTCOMES[state];
  return [tone, state === "failed" ? `${text} with exit code ${result?.exitCode}` : text];
}

/** @param {NonNullable<Job["result"]>} result */
function output({ exitCode, output, mayBeCut }) {
  const text = output.replace(COLOURS, "").trimEnd();
  const lines = text.split("\n").length;
  const isShort = lines <= SHORT_OUTPUT.lines && text.length <= SHORT_OUTPUT.characters;
  return (
    text &&
    h(
      "details",
      { open: exitCode !== 0 && isShort },
      h("summary", `Output: ${count(lines, "line")}`, mayBeCut && ", cut to the last 4 KiB"),
      h("pre.code", { tabindex: 0 }, mayBeCut && "…", text),
    )
  );
}
