/**
 * Starts a new cluster on an empty store, for `epoxy init` and `--bootstrap`.
 * spec/RECONFIGURE.md, "Forming a cluster".
 */
import { MEMBERS_KEY } from "../proposals/core/context.ts";
import { PeerRefused, PeerUnreachable } from "../proposals/ports.ts";
import { EpoxyError } from "../protocol/errors.ts";
import type { MemberFields } from "../protocol/parse-member.ts";
import { systemClock } from "./clock.ts";
import { type Components, temporalSettings } from "./components.ts";
import { storeTerms } from "./settings/store.ts";
import { refuseUnsetClock, refuseWrongClock } from "./temporal/clock-check.ts";
import { recordedMembers } from "./temporal/recorded-members.ts";

/**
 * A member that is overloaded, or slow to connect to, must not be taken for one that is not up yet.
 */
const PROBE_ATTEMPTS = 3;

type Datacenter = { readonly name: string; readonly peerUrl: string };
/** `clusterId` is the cluster that the datacenter is a member of, or null if it is in none. */
type Probe =
  | { readonly kind: "responded"; readonly clusterId: string | null }
  | { readonly kind: "unreachable" };

/**
 * `--bootstrap`. Does nothing if the store already holds a replica of this cluster.
 *
 * @throws EpoxyError badRequest if other members of the cluster exist, a clock is wrong, or the
 *   store holds another cluster
 */
export async function bootstrap(components: Components): Promise<void> {
  const { settings, replica } = components;
  if (replica.report().self === null) {
    await checkClock(components);
    await refuseSecondCluster(components);
  }
  await replica.bootstrap({
    clusterName: settings.cluster,
    name: settings.name,
    peerUrl: settings.peerUrl,
    apiUrl: settings.apiUrl,
    purgeTombstones: true,
  });
}

/**
 * `epoxy init`, step 0b.
 *
 * @returns false if the store already held a replica of this cluster
 * @throws EpoxyError badRequest as `bootstrap`
 */
export async function formCluster(
  components: Components,
  self: MemberFields,
  others: readonly MemberFields[],
  purgeTombstones: boolean,
): Promise<boolean> {
  const { settings, replica, log } = components;
  await checkClock(components);
  const evidence = await otherMembers(components, others);
  if (evidence.length > 0)
    throw new EpoxyError(
      "badRequest",
      `no cluster was formed, because it would be a second cluster "${settings.cluster}": ${evidence.join("; ")}. ` +
        `If this datacenter has lost its data, run \`epoxy members rejoin ${self.name}\` at another one. For a new cluster, set another cluster name`,
    );
  const isCreated = await replica.bootstrap({
    clusterName: settings.cluster,
    ...self,
    others,
    purgeTombstones,
  });
  if (isCreated)
    log.info(
      { datacenters: [self, ...others].map(({ name }) => name) },
      "this datacenter is replica 1 of a new cluster",
    );
  return isCreated;
}

async function checkClock({ settings, log }: Components): Promise<void> {
  refuseUnsetClock(systemClock.wallMs());
  await refuseWrongClock(temporalSettings(settings), systemClock, log);
}

/**
 * The evidence that a cluster of this name has other members.
 *
 * @param founders the other datacenters of the new cluster, which step 0a has found empty
 */
async function otherMembers(
  components: Components,
  founders: readonly Datacenter[] = [],
): Promise<readonly string[]> {
  // Only a restore writes this key before the bootstrap. A restore is a request for a new cluster,
  // whatever is left of the old one.
  const [restored] = await components.store.read("value", [MEMBERS_KEY]);
  if (restored != null) return [];
  const evidence = (
    await Promise.all([
      configuredMembers(components, founders),
      membersInTemporal(components, founders),
    ])
  ).flat();
  // Another server of this datacenter may have started the cluster on the same store meanwhile.
  return evidence.length > 0 && (await components.replica.reportNow()).self !== null
    ? []
    : evidence;
}

async function refuseSecondCluster(components: Components): Promise<void> {
  const evidence = await otherMembers(components);
  if (evidence.length === 0) return;
  const { noun, flag } = storeTerms(components.settings);
  throw new EpoxyError(
    "badRequest",
    `--bootstrap would start a second cluster "${components.settings.cluster}" on this empty ${noun}: ${evidence.join("; ")}. ` +
      "If this datacenter is new or has lost its data, start it without --bootstrap (EPOXY_BOOTSTRAP, or bootstrap in the config file) " +
      'and add it from another datacenter: docs/operating/recovery.md, "Lost disk". ' +
      `If it has not, correct ${flag}. To start a new cluster, give it another name with --cluster, and list only empty datacenters in replicas`,
  );
}

/**
 * An unreachable datacenter is no evidence here: at a first start the others need not be up yet.
 */
async function configuredMembers(
  components: Components,
  founders: readonly Datacenter[],
): Promise<string[]> {
  const { settings } = components;
  const others = withoutChecked(components, settings.replicas ?? [], founders);
  const found = others.map(async (datacenter) => {
    const probed = await probe(components, datacenter);
    if (probed.kind === "unreachable" || probed.clusterId === null) return [];
    return [
      `${describe(datacenter)}, which is in the configured replicas, is a member of cluster ${probed.clusterId}`,
    ];
  });
  return (await Promise.all(found)).flat();
}

/**
 * A recorded member counts until it says that it is no longer one: it may be serving on the other
 * side of a partition.
 */
async function membersInTemporal(
  components: Components,
  founders: readonly Datacenter[],
): Promise<string[]> {
  const { settings, log } = components;
  const recorded = await recordedMembers(temporalSettings(settings), log);
  if (recorded.kind === "unknown") {
    log.warn(
      { error: recorded.reason },
      "Temporal could not be checked for an existing cluster of this name",
    );
    return [];
  }
  if (recorded.kind === "replicas") {
    // Without addresses, these replicas cannot be told from the founders.
    if (founders.length > 0) return [];
    // Every replica but the first was added by another member.
    const added = recorded.ids.filter((id) => id !== 1);
    return added.map(
      (id) =>
        `Temporal has a running workflow of replica ${id}, so the cluster has had other members`,
    );
  }
  const others = withoutChecked(components, recorded.members, founders);
  const found = others.map(async (member) => {
    const probed = await probe(components, member);
    const listed = `Temporal lists ${describe(member)} as a member`;
    if (probed.kind === "responded")
      return probed.clusterId === recorded.clusterId ? [`${listed}, and it still is one`] : [];
    // A member of the same name is this datacenter, or a founder, at its previous address.
    if ([settings, ...founders].some(({ name }) => name === member.name) || recorded.isTerminated)
      return [];
    return [`${listed}, and whether it still is one cannot be checked`];
  });
  return (await Promise.all(found)).flat();
}

function withoutChecked(
  { settings }: Components,
  all: readonly Datacenter[],
  founders: readonly Datacenter[],
): Datacenter[] {
  return all.filter(
    ({ peerUrl }) => ![settings, ...founders].some((checked) => checked.peerUrl === peerUrl),
  );
}

async function probe(components: Components, datacenter: Datacenter, attempt = 1): Promise<Probe> {
  const { replica, log } = components;
  try {
    const { clusterId, status } = await replica.healthCheck(datacenter.peerUrl);
    return {
      kind: "responded",
      clusterId: clusterId === "" || status === "removed" ? null : clusterId,
    };
  } catch (error) {
    if (!(error instanceof PeerUnreachable || error instanceof EpoxyError)) throw error;
    if (attempt < PROBE_ATTEMPTS) return probe(components, datacenter, attempt + 1);
    // A datacenter that is not up yet is usual at a first start. One that rejects the request is
    // misconfigured.
    const level = error instanceof PeerRefused ? "warn" : "info";
    log[level](
      { error: error.message },
      `${describe(datacenter)} could not be checked for membership in a cluster`,
    );
    return { kind: "unreachable" };
  }
}

function describe({ name, peerUrl }: Datacenter): string {
  return `${name} (${peerUrl})`;
}
