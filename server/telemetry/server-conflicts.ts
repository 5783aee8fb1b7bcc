/** Names the remedy when the servers of a datacenter abort each other's transactions. */
import type { ReplicaReport } from "../../proposals/api.ts";
import type { Advisory } from "../../proposals/ports.ts";

const SERVERS_CONFLICT: Advisory = {
  code: "serversConflict",
  message:
    'the servers of this datacenter abort each other\'s transactions, which slows its writes: send peers and writes to one server, and keep the others as standbys (docs/operating/install.md, "Several servers in one datacenter")',
};

export function conflictAdvisories({ serversConflict }: ReplicaReport): Advisory[] {
  return serversConflict === true ? [SERVERS_CONFLICT] : [];
}
