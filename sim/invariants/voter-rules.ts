/**
 * I27: a membership change does not pass through fewer voters than it has to (RECONFIGURE step 1a).
 */
import type { ClusterView } from "../../activities/view.ts";
import { violate, type World } from "../world.ts";

/** The desired role of each datacenter by peer URL; undefined if it is not to be a member. */
type Roles = ReadonlyMap<string, { readonly voter: boolean } | undefined>;

/** Checks the voters that a driver has chosen for the epoch after that of `view`. */
export function verifyNextVoters(
  world: World,
  view: ClusterView,
  roles: Roles,
  next: readonly number[],
): void {
  const desired = [...roles.values()].filter((role) => role?.voter === true).length;
  if (next.length >= desired) return;
  for (const { id, peerUrl } of view.members.members) {
    if (!view.voters.includes(id) || next.includes(id)) continue;
    const isSuspected =
      id !== view.self && view.peers.find((peer) => peer.id === id)?.reachable !== true;
    if (roles.get(peerUrl) !== undefined || !isSuspected)
      violate(
        world,
        "I27",
        `replica ${id} steps down and leaves the voters ${next.join(", ")}, although ${desired} are desired`,
      );
  }
}
