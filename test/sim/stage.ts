/** Three datacenters in virtual time, with no faults except those that the test injects. */
import assert from "node:assert/strict";
import type { Replica } from "../../proposals/api.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Command, Key, KeyState } from "../../protocol/types.ts";
import { type Cluster, type ClusterOptions, createCluster } from "../../sim/cluster.ts";
import { running, type SimDatacenter } from "../../sim/datacenter.ts";
import type { Ledger, Mirror } from "../../sim/invariants/ledger.ts";
import { createObserver } from "../../sim/invariants/observer.ts";
import { createWorld, pause, runUntil, type World } from "../../sim/world.ts";

export type Stage = {
  readonly world: World;
  readonly cluster: Cluster;
  readonly ledger: Ledger;
  readonly mirrors: () => readonly Mirror[];
  readonly datacenter: (number: number) => SimDatacenter;
  readonly replica: (datacenter: number) => Replica;
  readonly read: (datacenter: number, name: string) => Promise<KeyState>;
  /** All commands that were decided and executed somewhere. */
  readonly executed: () => readonly Command[];
  readonly pass: (ms: number) => Promise<void>;
  readonly isolate: (datacenter: number) => void;
};

export async function play(
  name: string,
  story: (stage: Stage) => Promise<void>,
  limits: Partial<Limits> = {},
  { newestFormat, ...options }: Partial<ClusterOptions> & { newestFormat?: number } = {},
): Promise<void> {
  const world = createWorld(name, { limits });
  world.formats.newest = newestFormat ?? world.formats.newest;
  const observer = createObserver(world);
  const cluster = createCluster(world, {
    replicas: 3,
    servers: 1,
    worker: false,
    encodes: false,
    speedup: 1,
    bandwidths: [null],
    watch: observer,
    ...options,
  });
  const datacenter = (number: number) => cluster.datacenters[number - 1] as SimDatacenter;
  const replica = (number: number) =>
    (running(datacenter(number))[0] ?? assert.fail(`datacenter ${number} is down`)).replica;
  const stage: Stage = {
    world,
    cluster,
    ledger: observer.ledger,
    mirrors: () => [...observer.ledger.mirrors.values()],
    datacenter,
    replica,
    read: (number, key) => replica(number).read(key as Key, "linearizable", 5_000),
    executed() {
      const values = [...observer.ledger.executed.keys()].flatMap(
        (id) => observer.ledger.decided.get(id)?.value ?? "nop",
      );
      return values.flatMap((value) =>
        value === "nop" ? [] : value.entries.flatMap((entry) => entry.commands),
      );
    },
    pass: (ms) => pause(world, ms),
    isolate(number) {
      for (const other of cluster.datacenters.filter((each) => each.number !== number)) {
        cluster.network.partition(datacenter(number), other);
        cluster.network.partition(other, datacenter(number));
      }
    },
  };
  await runUntil(
    world,
    (async () => {
      assert.ok(await cluster.form());
      for (const driver of cluster.drivers) driver.stopped = true;
      await pause(world, 2_000);
      await story(stage);
    })(),
  );
  assert.equal(world.violation, null);
}
