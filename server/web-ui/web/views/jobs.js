// The jobs of `keystead once`, with their last runs.

import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { bytesParameter } from "../dom/route.js";
import { printable } from "../formats/bytes.js";
import { duration, latency } from "../formats/units.js";
import { jobsSource, MAX_JOBS } from "../model/jobs.js";
import { heading, searchField } from "../widgets/controls.js";
import { keyLink, processName, relativeTime } from "../widgets/links.js";
import { badge, empty, limitedView, loaded } from "../widgets/notice.js";
import { blank, facts } from "../widgets/table.js";

/** @import { Access } from "../model/access.js" */
/** @import { Job } from "../model/jobs.js" */

/** The escape sequences with which programs colour their output. */
const COLOURS = /\p{Cc}\[[\d;]*m/gu;

/** @param {Access} access */
export function jobsView(access) {
  const namespace = bytesParameter("namespace");
  const live = follow(`jobs ${namespace}`, jobsSource(access.readable, namespace));
  return [
    heading("Jobs", "Scheduled jobs and their last runs.", searchField("namespace", "Namespace")),
    limitedView(access, "jobs"),
    loaded(live, ({ jobs, isTruncated }) => [
      jobs.length > 0
        ? jobs.map(card)
        : empty(
            "job",
            access.isLimited
              ? "This user sees no job"
              : namespace
                ? "No job has run in this namespace"
                : "No job has run",
            "A job appears here with its first run.",
            "keystead once --cron '0 3 * * *' report -- make report",
          ),
      isTruncated && h("p.footnote", `These are the first ${MAX_JOBS} jobs.`),
    ]),
  ];
}

/** @param {Job} job */
function card({ key, name, process, everySecs, cron, tickSecs, skippedSecs, state, result }) {
  const dueSecs = (tickSecs ?? process.sinceSecs) + everySecs;
  const outcome = {
    running: badge("accent", "Running"),
    started: badge("neutral", "Started; only the primary's leader knows whether it still runs"),
    succeeded: badge("good", "Succeeded"),
    failed: badge("bad", `Failed with exit code ${result?.exitCode}`),
    died: badge("bad", "Died without a result"),
  }[state];
  const schedule = cron ?? `Every ${duration(everySecs)}`;
  const lastSkipSecs = skippedSecs.at(-1);
  const output = result?.output.replace(COLOURS, "").trimEnd();
  return h(
    "section.card.job",
    { key, "aria-label": printable(name) },
    h("header", h("h2", keyLink(key, printable(name))), outcome, h("p.muted", schedule)),
    facts([
      ["Process", processName(process)],
      ["Started", relativeTime(process.sinceSecs)],
      ["Took", result ? latency(result.tookSecs) : blank()],
      [dueSecs * 1000 < Date.now() ? "Became due" : "Due again", relativeTime(dueSecs)],
      [
        "Skipped",
        skippedSecs.length > 0 ? h("span", `${skippedSecs.length}, last `, relativeTime(lastSkipSecs)) : blank(),
      ],
    ]),
    output && h("details", { open: state === "failed" }, h("summary", "Output"), h("pre.code", output)),
  );
}
