/**
 * Obtains proof of lost records from the backend, and passes it on to the replica
 * (INTEGRITY steps 1 and 2).
 */
import { singleFlight } from "../proposals/core/single-flight.ts";
import type { RecordRef, StoreIntegrity } from "../proposals/ports.ts";
import type { Backend } from "./backend.ts";
import { instanceMember } from "./derive.ts";
import { recordName, refOfName, stateName } from "./keys.ts";

export type LossDetector = Pick<StoreIntegrity, "onLoss" | "findLost" | "countLost"> & {
  /** Reports the records that the backend has proved lost. */
  report(names: readonly string[]): RecordRef[];
};

export function createLossDetector(backend: Backend): LossDetector {
  const listeners: Parameters<StoreIntegrity["onLoss"]>[0][] = [];
  const report: LossDetector["report"] = (names) => {
    const refs = names.flatMap((name) => refOfName(name) ?? []);
    for (const listener of listeners) listener(refs);
    return refs;
  };
  return {
    report,
    onLoss: (listener) => void listeners.push(listener),
    async findLost(kind, ids) {
      if (ids.length === 0) return [];
      const records = ids.map((id) => ({
        name: recordName(kind, id),
        member: kind === "instance" ? instanceMember(id) : stateName(kind, id),
      }));
      const lost = await backend.findLost(kind === "instance" ? "open" : "state", records);
      return lost.length === 0 ? [] : report(lost).map(({ id }) => id);
    },
    countLost: singleFlight(async () => {
      const count = (await backend.countLost?.()) ?? 0;
      if (count > 0) report([]);
      return count;
    }),
  };
}
