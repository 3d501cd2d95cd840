// Services: their endpoints, which of them are healthy, and why the others are not.

import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { bytesParameter } from "../dom/route.js";
import { printable } from "../formats/bytes.js";
import { mirrorSource, selected } from "../model/mirror.js";
import { hostMarksOf, REGISTRATIONS, servicesOf } from "../model/services.js";
import { heading, searchField } from "../widgets/controls.js";
import { keyLink, leaseLink, processName, relativeTime } from "../widgets/links.js";
import { firstOf, mirrored } from "../widgets/mirrored.js";
import { badge, empty, limitedView, notice } from "../widgets/notice.js";
import { blank, table } from "../widgets/table.js";

/** @import { Access } from "../model/access.js" */
/** @import { HostMark, Registration, Service } from "../model/services.js" */

const ONLY_LIKELY =
  "There is too much data to read every value, so endpoints without a lease and maintenance marks may be missing. " +
  "Enter a prefix to find them.";

/** @param {Access} access */
export function servicesView(access) {
  const { readable, isLimited } = access;
  const prefix = bytesParameter("prefix");
  const live = follow(`services ${prefix}`, mirrorSource(readable, prefix, REGISTRATIONS));
  return [
    heading(
      "Services",
      "Which instances are up, and why the others are not.",
      searchField("prefix", "Filter by prefix"),
    ),
    limitedView(access, "services"),
    mirrored(live, (mirror) => {
      const all = selected(mirror, prefix, REGISTRATIONS);
      const [services, hosts] = [servicesOf(all), hostMarksOf(all)];
      const none = prefix ? "No service has this prefix" : "No service is registered";
      const title = isLimited ? "This user sees no service" : mirror.covers === "all" ? none : "No service was found";
      return [
        mirror.covers === "likely" && notice("warning", ONLY_LIKELY),
        hosts.length > 0 && hostsCard(hosts),
        services.length > 0
          ? firstOf(services, "service", (shown) => shown.map(card))
          : empty(
              "service",
              title,
              "An instance appears here while it is registered.",
              "keystead register services/api 10.0.0.1:8080",
            ),
      ];
    }),
  ];
}

/** @param {HostMark[]} hosts */
function hostsCard(hosts) {
  const title = "Hosts in maintenance";
  return h(
    "section.card.endpoints",
    { key: "#maintenance", "aria-label": title },
    h("header", h("h2", title)),
    firstOf(hosts, "host", (shown) =>
      table(title, shown, ({ key }) => key, [
        { title: "Host", cell: ({ key, host }) => keyLink(key, host) },
        { title: "Reason", cell: ({ reason }) => reason || blank() },
        { title: "Services", cell: ({ prefix }) => (prefix ? printable(prefix) : blank()) },
        { title: "Since", cell: ({ sinceSecs }) => relativeTime(sinceSecs) },
      ]),
    ),
  );
}

/** @param {Service} service */
function card({ name, endpoints, healthy, inMaintenance }) {
  const title = printable(name);
  const tone = healthy === 0 ? "bad" : healthy + inMaintenance === endpoints.length ? "good" : "warning";
  const counts = `${healthy} of ${endpoints.length} healthy${inMaintenance ? `, ${inMaintenance} in maintenance` : ""}`;
  return h(
    "section.card.endpoints",
    { key: name, "aria-label": title },
    h("header", h("h2.name", title), badge(tone, counts)),
    firstOf(endpoints, "endpoint", (shown) =>
      table(`Endpoints of ${title}`, shown, ({ address }) => address, [
        { title: "Address", cell: address },
        { title: "Health", cell: health },
        { title: "Process", cell: ({ process }) => (process ? processName(process) : blank()) },
        { title: "Since", cell: ({ failure, process }) => relativeTime((failure ?? process)?.sinceSecs) },
        { title: "Lease", type: "number", cell: ({ lease }) => leaseLink(lease) },
      ]),
    ),
  );
}

/** @param {Registration} endpoint */
function address({ key, address, metadata }) {
  return [keyLink(key, address), " ", h("span.muted.below", metadata.join(", "))];
}

/** @param {Registration} endpoint */
function health({ failure, inMaintenance }) {
  if (!failure) return badge("good", "Healthy");
  const state = inMaintenance ? badge("neutral", "Maintenance") : badge("bad", "Failing");
  return [state, " ", h("span.below", failure.reason)];
}
