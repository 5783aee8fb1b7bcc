/**
 * The overview of all datacenters. The client queries one server, which fans out to the other
 * datacenters.
 */
import { type Others, type OwnView, type Place, whyNot } from "./others.ts";
import type { GetReconfiguration } from "./recent-reconfiguration.ts";

export type Overview = {
  readonly cluster: object;
  /** The format that an upgrade through this server would move the cluster to. */
  readonly newestFormat: number;
  readonly datacenters: readonly {
    readonly id: number;
    readonly own: OwnView | null;
    readonly error: string | null;
  }[];
};
type InstanceAt = {
  readonly id: number;
  /** null without an error: it is not in that datacenter's log. */
  readonly instance: object | null;
  readonly error: { readonly code: string; readonly message: string } | null;
};

export type OverviewPart = {
  readonly own: (isFresh: boolean) => Promise<OwnView>;
  readonly reconfiguration: GetReconfiguration;
};
type OverviewDeps = OverviewPart & {
  readonly self: number | null;
  readonly others: Others;
  /** Whether to bypass the caches for the state of the coordinator. */
  readonly isChanging: boolean;
  /** Whether to query this member, and so to wait for it. */
  readonly isWanted: (id: number) => boolean;
};

export async function overview(
  cluster: object & {
    readonly clusterId: string | null;
    readonly coordinator: number | null;
    readonly replicas: readonly Place[];
  },
  { self, own, reconfiguration, others, isChanging, isWanted }: OverviewDeps,
): Promise<Omit<Overview, "newestFormat">> {
  others.keepOnly(cluster.replicas);
  const places = cluster.replicas.filter(({ id }) => isWanted(id));
  const views = places.map(async (place) => {
    const { id } = place;
    try {
      if (id === self) return { id, own: await own(isChanging), error: null };
      const view = await (isChanging && id === cluster.coordinator
        ? others.viewNow(place)
        : others.viewAt(place));
      return { id, own: view, error: null };
    } catch (error) {
      return { id, own: null, error: whyNot(error) };
    }
  });
  const datacenters = await Promise.all(views);
  const here = datacenters.find(({ id }) => id === self);
  // The coordinator's server may be down while its worker still responds through a shared Temporal.
  const isCoordinatorDown = datacenters.some(
    ({ id, own }) => id === cluster.coordinator && own === null,
  );
  if (isCoordinatorDown && here?.own != null)
    here.own = { ...here.own, reconfiguration: await reconfiguration(isChanging) };
  return { cluster, datacenters };
}

/** One instance as each datacenter has it. */
export function instanceEverywhere(
  places: readonly Place[],
  query: (place: Place) => Promise<object>,
): Promise<InstanceAt[]> {
  return Promise.all(
    places.map(async (place) => {
      const { id } = place;
      try {
        return { id, instance: await query(place), error: null };
      } catch (error) {
        const { code = "unreachable" } = error as { readonly code?: string };
        return {
          id,
          instance: null,
          error: code === "notFound" ? null : { code, message: whyNot(error) },
        };
      }
    }),
  );
}
