/** Names the cause and the remedy when a datacenter cannot keep up with its load. */
import type { ReplicaReport } from "../../proposals/api.ts";
import type { Advisory } from "../../proposals/ports.ts";

const SERVERS_CONFLICT: Advisory = {
  code: "serversConflict",
  message:
    'the servers of this datacenter abort each other\'s transactions, which slows its writes: send peers and writes to one server, and keep the others as standbys (docs/operating/proxies.md, "Several servers in one datacenter")',
};

const STORE_TOO_SLOW: Advisory = {
  code: "storeTooSlow",
  message:
    'the store of this datacenter is too slow for the cluster\'s write rate, so the datacenter falls behind: reduce the writes, or give it a faster store (docs/operating/stores.md, "A store that is too slow")',
};

export function loadAdvisories({ serversConflict, storeTooSlow }: ReplicaReport): Advisory[] {
  return [
    ...(serversConflict === true ? [SERVERS_CONFLICT] : []),
    ...(storeTooSlow === true ? [STORE_TOO_SLOW] : []),
  ];
}
