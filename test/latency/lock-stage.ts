/** Clients of one lock in the regions of a scene. A test can break their connections. */
import assert from "node:assert/strict";
import { assembleWithTransport } from "../../epoxy-client/src/assemble.ts";
import { running } from "../../sim/datacenter.ts";
import { hold as holdWith } from "../client/holding.ts";
import { createAgent } from "../faults/stack/sim/agent.ts";
import { serve } from "./clients.ts";
import { inScene, type Scene, type Setting } from "./scene.ts";

export type LockStage = Awaited<ReturnType<typeof stageOf>>;

export function onLockStage<T>(setting: Setting, run: (stage: LockStage) => Promise<T>) {
  return inScene(setting, async (scene) => run(await stageOf(scene)));
}

/** Holds the lock `job`, with the default TTL unless the options have another. */
export const hold = (client, options = {}) =>
  holdWith(client, "job", { ttlMs: 15_000, ...options });

async function stageOf(scene: Scene) {
  const { endpointsOf, listeners, runtime, token } = await serve(scene);

  function connect(home: number, options = {}) {
    const { setup, connect } = listeners(home);
    const wire = {
      sockets: new Set(),
      isDown: false,
      /** Whether the response to the request for this URL is lost. */
      loses: (_url: string) => false,
      cut() {
        for (const socket of wire.sockets) socket.destroy();
      },
      /** To the cluster, this looks like a process that was killed. */
      kill() {
        wire.isDown = true;
        wire.cut();
      },
    };
    const agent = createAgent(runtime, {
      setup,
      connect(host) {
        const socket = wire.isDown ? null : connect(host);
        if (socket) wire.sockets.add(socket.once("close", () => wire.sockets.delete(socket)));
        return socket;
      },
    });
    const dispatch = (request, progress) => {
      const onEnd = () => progress.onError("lost", new Error("connection reset"));
      const deaf = { ...progress, onResponse() {}, onData() {}, onEnd };
      return agent.dispatch(request, wire.loses(request.url) ? deaf : progress);
    };
    const { client, transport } = assembleWithTransport(
      { endpoints: endpointsOf(home), token, ...options },
      { runtime, agent: { ...agent, dispatch } },
    );
    return Object.assign(client, { wire, transport });
  }

  const regions = scene.cluster.datacenters.length;
  /** Clients whose regions alternate. */
  const spread = (count: number) =>
    Array.from({ length: count }, (_, i) => connect(1 + (i % regions)));
  const [ca, va, eu] = spread(3);
  await Promise.all([ca, va, eu].map((client) => client.get("connects")));
  return {
    ...scene,
    ca,
    va,
    eu,
    connect,
    spread,
    endpointsOf,
    nowMs: scene.world.schedule.nowMs,
    rng: scene.world.rng.fork("locks"),
    serverAt: (at: number) => running(scene.cluster.datacenters[at - 1])[0],
    keysLeft: async () =>
      (await ca.list({ prefix: "job", read: "linearizable" })).entries.map(({ key }) => key),
  };
}

/** Wraps the work of holders. It fails if two share a slot, or a token repeats or falls. */
export function createExclusion() {
  const [taken, seen, latest] = [new Set(), new Set(), new Map()];
  return async ({ slot, token }, work: () => Promise<unknown>): Promise<void> => {
    assert.ok(!taken.has(slot), `two holders have slot ${slot}`);
    assert.ok(token > (latest.get(slot) ?? 0) && !seen.has(token), `token ${token} did not grow`);
    taken.add(slot);
    seen.add(token);
    latest.set(slot, token);
    await work();
    taken.delete(slot);
  };
}
