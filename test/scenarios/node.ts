/**
 * One process of a replica: the shipped code over the in-memory store. Its background loops are
 * off, and the script triggers their steps.
 */
import type { Context } from "../../proposals/core/context.ts";
import { loadIdentity } from "../../proposals/core/identity.ts";
import { loadMembers } from "../../proposals/membership/members.ts";
import { createParts, type Parts } from "../../proposals/parts.ts";
import type { Peers, Ports } from "../../proposals/ports.ts";
import { assignIncarnation } from "../../proposals/recovery/storage-check.ts";
import { sleepBy } from "../../proposals/timers.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import type { SimDatacenter } from "../../sim/datacenter.ts";
import { short } from "../../sim/trace.ts";
import { violate, type World } from "../../sim/world.ts";
import { type OperationOutcome, openMemoryStore } from "../../store/memory.ts";

export type Node = {
  readonly name: string;
  readonly datacenter: SimDatacenter;
  readonly ctx: Context;
  readonly parts: Parts;
  alive: boolean;
  /** What the next write of this process ends in. */
  outcome: OperationOutcome;
  /** The snapshot sources that a learner was given. */
  sources: readonly ReplicaId[];
  kill(): void;
};

/** The wall clock of virtual time 0. */
export const WALL_START_MS = 1_750_000_000_000;

export async function openNode(
  world: World,
  datacenter: SimDatacenter,
  peers: (node: () => Node) => Peers,
  limits: Limits,
): Promise<Node> {
  const name = `${datacenter.number}s${++datacenter.opened}`;
  const rng = world.rng.fork(name);
  const kill = () => {
    node.alive = false;
    store.kill();
    node.ctx.stop.abort();
  };
  const { formats } = world;
  const store = openMemoryStore({
    limits,
    disk: datacenter.disk,
    codec: datacenter.codec,
    processId: name,
    outcome(operation) {
      if (operation === "read") return "ok";
      const { outcome: fate } = node;
      node.outcome = "ok";
      return fate;
    },
    crashed: () => {
      node.alive = false;
      world.trace.line([], () => `  ${datacenter.number} dies at its write`);
    },
  });
  const ports: Ports = {
    limits,
    formats,
    store,
    peers: peers(() => node),
    clock: createClock(world, datacenter, () => node),
    random: rng,
    workflows: {
      async beginLearning({ sources }) {
        node.sources = sources;
      },
      abortLearning: async () => {},
      replicaStatusChanged: async () => {},
      coordinatorUpdate: async () => {
        throw new EpoxyError("coordinatorUnreachable", "there is no coordinator in a script");
      },
    },
    log: createLog(world, datacenter.number),
    meter: { count: () => {}, observe: () => {} },
  };
  const parts = createParts(ports, {
    build: "scenario",
    processName: name,
    onFatal: (error) => violate(world, "assert", `at ${datacenter.number}: ${error.message}`),
  });
  const { ctx } = parts;
  const node: Node = {
    name,
    datacenter,
    ctx,
    parts,
    alive: true,
    outcome: "ok",
    sources: [],
    kill,
  };
  await loadIdentity(ctx);
  await assignIncarnation(ctx);
  await loadMembers(ctx);
  await parts.peerCounters.load();
  return node;
}

function createClock(
  { schedule }: World,
  datacenter: SimDatacenter,
  node: () => Node,
): Ports["clock"] {
  const after = (ms: number, run: () => void) => {
    const timer = schedule.after(ms, () => {
      if (node().alive) run();
    });
    return () => schedule.cancel(timer);
  };
  return {
    monotonicMs: () => schedule.nowMs(),
    uptimeMs: () => schedule.nowMs(),
    busyShare: () => 0,
    wallMs: () => Math.floor(WALL_START_MS + schedule.nowMs() + datacenter.wallSkewMs),
    after,
    // A step of a script is one request, and no timer fires until the script lets time pass.
    afterTurn: queueMicrotask,
    sleep: sleepBy(after),
  };
}

function createLog(world: World, datacenter: number): Ports["log"] {
  const say = (level: string) => (fields: object, message: string) => {
    for (const value of Object.values(fields)) {
      if (
        value instanceof TypeError ||
        value instanceof RangeError ||
        value instanceof ReferenceError
      )
        violate(world, "crash", `${datacenter}: ${value.stack}`);
    }
    world.trace.line([], () => `  ${datacenter} ${level}: ${message} ${short(fields)}`);
  };
  return { debug: say("debug"), info: say("info"), warn: say("warn"), error: say("error") };
}
