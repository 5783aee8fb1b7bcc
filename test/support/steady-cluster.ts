/**
 * The in-memory cluster on the steady clock, for tests in which it serves real I/O: sockets, a
 * database, Temporal or child processes.
 */
import { systemRandom } from "../../server/clock.ts";
import { steadyClock } from "./steady-clock.ts";
import * as virtual from "./virtual-cluster.ts";
import { scaled, untilOn } from "./wait.ts";

const steady = { clock: steadyClock, random: systemRandom };

export const formed: typeof virtual.formed = async (t, options) => {
  const cluster = await virtual.formed(t, { ...steady, ...options });
  // A voter is ready once a quorum has replied, but suspects each other peer until its first reply.
  for (let id = 1; id <= (options?.voters ?? options?.datacenters ?? 3); id++)
    await until(`replica ${id} reaches all peers`, () =>
      cluster
        .replica(id)
        .report()
        .peers.every(({ reachable }) => reachable),
    );
  return cluster;
};
export const createMemoryCluster: typeof virtual.createMemoryCluster = (options) =>
  virtual.createMemoryCluster({ ...steady, ...options });
export const until = untilOn(steadyClock, scaled(30_000));
