/**
 * The in-memory cluster on the real clock, for tests in which it serves real I/O: sockets, Redis,
 * Temporal or child processes.
 */
import { systemClock, systemRandom } from "../../server/clock.ts";
import * as virtual from "./virtual-cluster.ts";

export {
  bytes,
  codeOf,
  kindOf,
  type MemoryCluster,
  type Process,
  set,
  textOf,
} from "./virtual-cluster.ts";

const real = { clock: systemClock, random: systemRandom };

export const formed: typeof virtual.formed = (t, options) =>
  virtual.formed(t, { ...real, ...options });
export const createMemoryCluster: typeof virtual.createMemoryCluster = (options) =>
  virtual.createMemoryCluster({ ...real, ...options });
