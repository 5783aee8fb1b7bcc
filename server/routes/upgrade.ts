/**
 * `POST /v1/cluster/upgrade`: moves the cluster to the newest format that this build knows.
 * RECONFIGURE steps 20 and 21. `POST /v1/cluster/purge-tombstones`: the same, and the cluster
 * purges tombstones from then on. TOMBSTONES step 1.
 */
import { EpoxyError } from "../../protocol/errors.ts";
import type { Formats } from "../../protocol/format.ts";
import type { Member } from "../../protocol/types.ts";
import type { Others, OwnView } from "../console/others.ts";
import type { AppDeps } from "../http/app-deps.ts";

type Deps = Pick<AppDeps, "replica" | "clock" | "limits" | "formats">;

/** @throws EpoxyError notReady naming all members that lack the format or cannot be queried */
export async function upgradeFormat(
  { replica, clock, limits, formats }: Deps,
  others: Others,
  timeoutMs: number,
  enablePurging?: true,
) {
  const endMs = clock.monotonicMs() + timeoutMs;
  let isBegun = false;
  let isFreezing = false;
  const onPhase = () => {
    isFreezing ||= isBegun;
  };
  const check = async () => {
    // Read by consensus, because a member may have been added just now.
    const { members } = await replica.changeMembers(() => null, endMs - clock.monotonicMs());
    const { self, processes } = replica.report();
    const query = async (member: Member) =>
      member.id === self ? { processes } : others.viewNow(member);
    const without = (
      await Promise.all(members.map((member) => formatBlockers(member, query, formats)))
    ).flat();
    isBegun = without.length === 0;
    if (isBegun) return;
    throw new EpoxyError(
      "notReady",
      `${enablePurging ? "no tombstone is purged" : "the cluster keeps its format"} until every process knows format ${formats.newest}. Not so: ${without.join("; ")}. Start each such datacenter with this build, or remove it. A process that was killed counts for another ${limits.processGoneMs / 1_000} s`,
    );
  };
  try {
    const epoch = await replica.upgradeFormat({ timeoutMs, check, enablePurging, onPhase });
    return { format: replica.report().format, epoch };
  } catch (error) {
    // `away`: too few voters were reachable to begin. Before the first phase, notReady means that
    // this replica does not vote.
    const isOver =
      !(error instanceof EpoxyError) ||
      error.details["away"] !== undefined ||
      (error.code === "notReady" && !isFreezing);
    if (!isBegun || isOver) throw error;
    const why = `${error.message}. The cluster may still get format ${formats.newest}: it is safe to retry`;
    throw new EpoxyError("outcomeUnknown", why, {}, { cause: error });
  }
}

async function formatBlockers(
  member: Member,
  query: (member: Member) => Promise<Pick<OwnView, "processes">>,
  formats: Formats,
): Promise<readonly string[]> {
  try {
    const { processes } = await query(member);
    const older = processes.filter(({ format }) => format < formats.newest);
    return older.map(({ name, build }) => `${member.name} has ${name} of build ${build}`);
  } catch (error) {
    return [
      `${member.name} cannot be queried (${error instanceof Error ? error.message : String(error)})`,
    ];
  }
}
