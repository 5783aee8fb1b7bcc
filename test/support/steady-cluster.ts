/**
 * The in-memory cluster on the steady clock, for tests in which it serves real I/O: sockets, a
 * database, Temporal or child processes.
 */
import { systemRandom } from "../../server/clock.ts";
import { steadyClock } from "./steady-clock.ts";
import * as virtual from "./virtual-cluster.ts";
import { scaled, untilOn } from "./wait.ts";

const steady = { clock: steadyClock, random: systemRandom };

export const formed: typeof virtual.formed = (t, options) =>
  virtual.formed(t, { ...steady, ...options });
export const createMemoryCluster: typeof virtual.createMemoryCluster = (options) =>
  virtual.createMemoryCluster({ ...steady, ...options });
export const until = untilOn(steadyClock, scaled(30_000));
