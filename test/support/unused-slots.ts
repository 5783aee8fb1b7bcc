/** Leaves a gap in a replica's column, as a server of 0.7.0 does with the rest of its block. */
export function skipSlots(cluster, at: number, count: number): Promise<void> {
  return cluster.process(at).store.transact((tx) => {
    const slots = tx.get("slots", "");
    tx.put({ kind: "slots", id: "", record: { ...slots, next: slots.next + count } });
  });
}
