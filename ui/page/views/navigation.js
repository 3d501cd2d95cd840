// The views, in the order of the navigation.

import { clusterView } from "./cluster.js";
import { jobsView } from "./jobs.js";
import { keysView } from "./keys/keys.js";
import { leasesView } from "./leases.js";
import { locksView } from "./locks.js";
import { servicesView } from "./services.js";
import { usersView } from "./users.js";

/** @import { Content } from "../dom/element.js" */
/** @import { Access } from "../model/access.js" */
/** @import { IconName } from "../widgets/icon.js" */

/** @type {{ id: string, title: string, iconName: IconName, draw: (access: Access) => Content }[]} */
export const VIEWS = [
  { id: "cluster", title: "Cluster", iconName: "cluster", draw: clusterView },
  { id: "keys", title: "Keys", iconName: "key", draw: keysView },
  { id: "locks", title: "Locks", iconName: "lock", draw: locksView },
  { id: "services", title: "Services", iconName: "service", draw: servicesView },
  { id: "jobs", title: "Jobs", iconName: "job", draw: jobsView },
  { id: "leases", title: "Leases", iconName: "lease", draw: leasesView },
  { id: "users", title: "Users", iconName: "user", draw: usersView },
];
