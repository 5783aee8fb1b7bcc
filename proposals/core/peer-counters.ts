import { hasVoted } from "../../protocol/chain.ts";
import { type Context, membersOf } from "./context.ts";

/**
 * Persists the peers' transaction counters, so that a rollback of a peer's storage is detected even
 * after this process restarts.
 */
export type PeerCounters = {
  load(): Promise<void>;
  /**
   * Persists them periodically. Slightly stale values suffice, since a rollback usually goes back
   * further.
   */
  save(): Promise<void>;
};

export function createPeerCounters(ctx: Context): PeerCounters {
  let saved: { readonly text: string; readonly atMs: number } | null = null;
  return {
    async load() {
      const [record] = await ctx.store.read("peers", [""]);
      for (const { replica, counter } of record?.seen ?? []) {
        const member = membersOf(ctx)?.members.find(({ id }) => id === replica);
        if (
          member !== undefined &&
          member.incarnation !== null &&
          hasVoted(ctx.identity.chain, replica)
        )
          ctx.health.recordStorage(replica, member.incarnation, counter);
      }
    },
    async save() {
      const seen = (ctx.identity.members?.members ?? []).flatMap(({ id, incarnation }) => {
        const peer = ctx.health.get(id);
        const isSame =
          peer !== undefined &&
          peer.counter > 0 &&
          incarnation === peer.incarnation &&
          hasVoted(ctx.identity.chain, id);
        return isSame ? [{ replica: id, counter: peer.counter }] : [];
      });
      const now = ctx.clock.monotonicMs();
      const text = JSON.stringify(seen);
      saved ??= { text: "", atMs: now };
      if (
        seen.length === 0 ||
        text === saved.text ||
        now - saved.atMs < ctx.limits.savePeersEveryMs
      )
        return;
      await ctx.store.transact((tx) => {
        // Another process of this replica may have seen higher counters, and a stored counter never
        // decreases.
        const counters = new Map(
          (tx.get("peers", "")?.seen ?? []).map(({ replica, counter }) => [replica, counter]),
        );
        for (const { replica, counter } of seen)
          counters.set(replica, Math.max(counter, counters.get(replica) ?? 0));
        const merged = [...counters]
          .map(([replica, counter]) => ({ replica, counter }))
          .sort((a, b) => a.replica - b.replica);
        tx.put({ kind: "peers", id: "", record: { seen: merged } });
      });
      saved = { text, atMs: now };
    },
  };
}
