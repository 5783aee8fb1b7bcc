/** The part of the workload that goes through the Consul gateways. */
import type { Gateways } from "../stack.ts";
import type { Actor, Work } from "../workload/work.ts";
import { connectConsul } from "./client.ts";
import { consulEndedSessions } from "./ended-sessions.ts";
import { consulHistory } from "./history.ts";
import { consulLimits } from "./limits.ts";
import { consulLocks } from "./locks.ts";
import { consulQueries } from "./queries.ts";

export type ConsulPlan = {
  /** Whether a session is left to expire, which takes 20 s. */
  readonly expiresSession?: boolean;
  /** Whether requests of the largest size are sent. The simulator may have smaller limits. */
  readonly reachesLimits?: boolean;
};

export function consulActors(
  gateways: Gateways,
  { expiresSession = false, reachesLimits = false }: ConsulPlan,
): Record<string, Actor> {
  const connect = ({ stack, rng }: Work) => connectConsul(stack, gateways, rng);
  return {
    consulHistory: (work) => consulHistory(work, connect(work)),
    consulQueries: (work) => consulQueries(work, connect(work)),
    consulLocks: (work) => consulLocks(work, connect(work), expiresSession),
    consulEndedSessions: (work) => consulEndedSessions(work, connect(work), expiresSession),
    ...(reachesLimits && { consulLimits: (work: Work) => consulLimits(work, connect(work)) }),
  };
}
