/** Orders each new instance after those that this process has acknowledged (PROPOSAL 10a). */
import { makeDeps } from "../../protocol/deps.ts";
import { covers } from "../../protocol/frontier.ts";
import type { Deps, InstanceId, ReplicaId } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";

export type Predecessors = {
  /**
   * What to add to D0, in normal form. The floor covers all predecessors unless the column of
   * `self` has a gap.
   */
  current(self: ReplicaId): Deps;
  /**
   * Called before the clients of an executed instance get their responses. From then on it stands
   * for its own predecessors.
   */
  acknowledge(id: InstanceId, predecessors: Deps): void;
};

export function createPredecessors({ executed }: Pick<Context, "executed">): Predecessors {
  /** These were all in flight at one time, which bounds their number. */
  const newest = new Set<InstanceId>();
  return {
    current(self) {
      // A higher floor in other columns would only make peers wait for the Commits of third
      // replicas.
      const floor = executed.frontier().filter((column) => column[0] === self);
      for (const id of newest) if (covers(floor, id)) newest.delete(id);
      return makeDeps(floor, [...newest]);
    },
    acknowledge(id, { explicit }) {
      for (const earlier of explicit) newest.delete(earlier);
      newest.add(id);
    },
  };
}
