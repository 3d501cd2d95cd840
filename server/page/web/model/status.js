// The status of the member that answers the page. Polling it also shows whether the connection works.

import { call, failedAs } from "../api/gateway.js";
import { closeWatches } from "../api/watch.js";
import { refresh } from "../dom/live.js";

/** @import { StatusResponse } from "../api/wire.d.ts" */
/** @import { Source } from "../dom/live.js" */
/** @typedef {ReturnType<typeof decodeStatus>} Status */

export const STATUS_POLL_MS = 2000;

/** A member that takes longer for its status counts as silent. */
export const STATUS_TIMEOUT_MS = 5000;

let wasLost = false;

/** @type {Source<Status>} */
export const statusSource = {
  async load({ signal }) {
    try {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(STATUS_TIMEOUT_MS)]);
      const status = decodeStatus(await call("maintenance/status", {}, limited));
      if (wasLost) setTimeout(recover);
      wasLost = false;
      return status;
    } catch (error) {
      wasLost ||= failedAs(error, "unavailable") && !signal.aborted;
      throw error;
    }
  },
  outdated: STATUS_POLL_MS,
};

function recover() {
  closeWatches();
  refresh();
}

/** @param {StatusResponse} status */
export function decodeStatus(status) {
  // Asking for the alarms would add an entry to etcd's log each time, and the status lists them too.
  const alarms = (status.errors ?? []).flatMap((error) => {
    const type = /alarm:\s*(\w+)/.exec(error)?.[1];
    return type ? [{ type, member: BigInt(/memberID:\s*(\d+)/.exec(error)?.[1] ?? 0) }] : [];
  });
  return {
    member: BigInt(status.header?.member_id ?? 0),
    cluster: BigInt(status.header?.cluster_id ?? 0),
    revision: BigInt(status.header?.revision ?? 0),
    leader: BigInt(status.leader ?? 0),
    term: BigInt(status.raftTerm ?? 0),
    committedIndex: BigInt(status.raftIndex ?? 0),
    appliedIndex: BigInt(status.raftAppliedIndex ?? 0),
    version: status.version ?? "",
    fileBytes: Number(status.dbSize ?? 0),
    usedBytes: Number(status.dbSizeInUse ?? 0),
    quotaBytes: Number(status.dbSizeQuota ?? 0),
    alarms,
    stalledDisks: (status.errors ?? []).flatMap((error) => /^stalled:(\w+)/.exec(error)?.[1] ?? []),
  };
}
