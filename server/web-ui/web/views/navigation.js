// The views, in the order of the navigation. The code of a view is loaded when it is first opened, which halves the
// files of the first screen.

import { readContext } from "../api/gateway.js";
import { follow } from "../dom/live.js";
import { clusterView } from "./cluster.js";

/** @import { Content } from "../dom/element.js" */
/** @import { Access } from "../model/access.js" */
/** @import { IconName } from "../widgets/icon.js" */
/** @typedef {(access: Access) => Content} Draw */
/** @typedef {{ id: string, title: string, iconName: IconName, load: () => Promise<Draw> }} View */

/** The minimum time between automatic reloads, so that a missing file cannot cause a reload loop. */
const MIN_RELOAD_AGE_MS = 5000;

/** @type {View[]} */
export const VIEWS = [
  { id: "cluster", title: "Cluster", iconName: "cluster", load: async () => clusterView },
  { id: "keys", title: "Keys", iconName: "key", load: async () => (await import("./keys/keys.js")).keysView },
  { id: "locks", title: "Locks", iconName: "lock", load: async () => (await import("./locks.js")).locksView },
  {
    id: "services",
    title: "Services",
    iconName: "service",
    load: async () => (await import("./services.js")).servicesView,
  },
  { id: "jobs", title: "Jobs", iconName: "job", load: async () => (await import("./jobs.js")).jobsView },
  { id: "leases", title: "Leases", iconName: "lease", load: async () => (await import("./leases.js")).leasesView },
  { id: "users", title: "Users", iconName: "user", load: async () => (await import("./users.js")).usersView },
  { id: "top", title: "Top", iconName: "top", load: async () => (await import("./top.js")).topView },
];

/** @param {View} view */
export function codeOf(view) {
  return follow(`code of ${view.id}`, {
    load: ({ signal }) =>
      view.load().catch(async (/** @type {unknown} */ error) => {
        // A browser may remember a failed import until the page is reloaded. That must wait until the server responds.
        await readContext(signal);
        if (performance.now() > MIN_RELOAD_AGE_MS) location.reload();
        throw error;
      }),
    outdated: () => new Promise(() => {}),
  });
}
