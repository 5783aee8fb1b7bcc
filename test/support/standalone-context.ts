/**
 * The context of one replica process over empty storage. No peer replies, and its clock advances
 * only when the test moves it.
 */
import type { Context } from "../../proposals/core/context.ts";
import type { Peer } from "../../proposals/core/health.ts";
import { createParts, type Parts } from "../../proposals/parts.ts";
import type { Peers, Ports } from "../../proposals/ports.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { createRng } from "../../sim/random.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";

export function standaloneContext(change: Partial<Ports> = {}): {
  readonly ctx: Context;
  readonly parts: Parts;
  readonly at: { ms: number };
} {
  const { limits = defaultLimits, formats = defaultFormats } = change;
  const at = { ms: 0 };
  const quiet = () => {};
  const ports: Ports = {
    limits,
    formats,
    store: openMemoryStore({ limits, formats, disk: createMemoryDisk(), processId: "test" }),
    peers: {
      request: () => new Promise(() => {}),
      requestUrl: () => new Promise(() => {}),
      setAddresses: quiet,
    } as unknown as Peers,
    clock: {
      monotonicMs: () => at.ms,
      wallMs: () => at.ms,
      uptimeMs: () => at.ms,
      after: () => quiet,
      sleep: () => new Promise(() => {}),
      busyShare: () => 0,
    },
    random: { ...createRng("standalone context"), next: () => 0.5 },
    workflows: {} as Ports["workflows"],
    log: { debug: quiet, info: quiet, warn: quiet, error: quiet },
    meter: { count: quiet, observe: quiet },
    ...change,
  };
  const parts = createParts(ports, { build: "test", processName: "test" });
  return { ctx: parts.ctx, parts, at };
}

/** Sets what the process knows about a peer, in place of a reply from it. */
export function setPeer(ctx: Context, id: number, fields: Partial<Peer>): void {
  Object.assign(ctx.health.getOrAdd(id as ReplicaId), fields);
}
