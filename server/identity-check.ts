/** Checks that the data in the store belongs to the datacenter in the settings. */
import { EpoxyError } from "../protocol/errors.ts";
import type { Components } from "./components.ts";
import { storeTerms } from "./settings/store.ts";
import { SETTINGS } from "./settings/table.ts";

/**
 * Under another cluster's name this replica would find no workflows. Under another member's name
 * the cluster would take it for that member.
 *
 * @throws EpoxyError badRequest
 */
export function checkIdentity(components: Components): void {
  const why = identityMismatch(components);
  if (why !== null) throw new EpoxyError("badRequest", why);
}

type About = Pick<Components, "replica" | "settings">;

/** Describes how the identity in the store contradicts the settings; null if it does not. */
export function identityMismatch({ replica, settings }: About): string | null {
  const { self, clusterName, members } = replica.report();
  if (self === null) return null;
  const { noun, flag } = storeTerms(settings);
  if (clusterName !== settings.cluster)
    return `this ${noun} holds replica ${self} of cluster "${clusterName}", not of "${settings.cluster}": give the right ${flag} or --cluster`;
  // A replacement may reuse the name of the datacenter that it replaces. During its snapshot
  // transfer it is not in its own members.
  const own = members?.members.find(({ id }) => id === self);
  if (own === undefined || own.name === settings.name) return null;
  const other = members?.members.find(({ name }) => name === settings.name);
  // A server without --name has the default name, which is the first datacenter's.
  if (other === undefined || settings.name === SETTINGS.name.default) return null;
  return `this ${noun} holds replica ${self}, and "${settings.name}" is replica ${other.id}: give the right ${flag} or --name`;
}

/**
 * How the cluster's entry for this datacenter differs from its settings. Usually it was changed
 * since, so the server starts anyway.
 */
export function changedSince({ replica, settings }: About): string | null {
  const { self, members } = replica.report();
  const member = members?.members.find(({ id }) => id === self);
  if (member === undefined) return null;
  if (member.name !== settings.name) {
    const { noun, flag } = storeTerms(settings);
    // The usual cause is a mistyped name when the datacenter was added.
    const rename = `, or rename it in the cluster: \`epoxy members --json > members.json\`, correct the name there, \`epoxy members set members.json\``;
    const fix = `start its server and worker with --name ${member.name}${settings.name === SETTINGS.name.default ? "" : rename}`;
    return `this ${noun} holds replica ${self}, datacenter "${member.name}"; the settings call it "${settings.name}": ${fix}. If that is another datacenter, ${flag} is wrong`;
  }
  // The URLs of an added datacenter come from the command that added it, not from its settings.
  if (
    !settings.bootstrap ||
    (member.peerUrl === settings.peerUrl && member.apiUrl === settings.apiUrl)
  )
    return null;
  return `the other datacenters reach this one at ${member.peerUrl} and ${member.apiUrl}, not at ${settings.peerUrl} and ${settings.apiUrl}: the URLs of the settings are read only when a cluster begins. If they are right, change the cluster's by PATCH /v1/cluster/replicas/${self}`;
}
