/**
 * The real client on the clocks of tests, so that its timeouts do not depend on the machine's
 * speed.
 */
import type { TestContext } from "node:test";
import {
  assembleClient,
  type ClientOptions,
  checkClientOptions,
} from "../../epoxy-client/src/assemble.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { type Runtime, systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { type After, sleepBy } from "../../epoxy-client/src/core/waiting.ts";
import type { Agent, Ports } from "../../epoxy-client/src/transport/http.ts";
import { createAgent } from "../../epoxy-client/src/transport/undici-agent.ts";
import { createRng } from "../../sim/random.ts";
import { createAgent as createSimAgent } from "../faults/stack/sim/agent.ts";
import { seed } from "./seed.ts";
import { steadyClock } from "./steady-clock.ts";
import { virtualClock } from "./virtual-clock.ts";
import { connectTo } from "./virtual-network.ts";

function timersOf(
  nowMs: () => number,
  after: After,
): Pick<Runtime, "nowMs" | "stopwatch" | "after" | "sleep"> {
  const stopwatch = () => {
    const startMs = nowMs();
    return () => nowMs() - startMs;
  };
  return { nowMs, stopwatch, after, sleep: sleepBy(after) };
}

export const steadyRuntime: Runtime = {
  ...systemRuntime,
  ...timersOf(steadyClock.monotonicMs, steadyClock.after),
};

/** As `createClient`, over real sockets and on the steady clock. */
export function steadyClient(
  options: ClientOptions,
  runtime: Partial<Runtime> = {},
  agentOf = createAgent,
): Client {
  checkClientOptions(options);
  const { next: random } = createRng(`${seed}/client`);
  return assembleClient(options, {
    agent: agentOf(options),
    runtime: { ...steadyRuntime, random, ...runtime },
  });
}

const runtimesMade = new WeakMap<TestContext, number>();

/** Each runtime of a test has its own seed, so that its client makes its own idempotency keys. */
export function virtualRuntime(t: TestContext): Runtime {
  const count = runtimesMade.get(t) ?? 0;
  runtimesMade.set(t, count + 1);
  const rng = createRng(`${seed}/client ${count}`);
  // As in Node, a timer takes at least a millisecond.
  const after: After = (ms, then) => virtualClock.after(Math.max(1, ms), then);
  const atEndOfTurn = (then: () => void) => void virtualClock.after(0, then);
  return {
    ...timersOf(virtualClock.monotonicMs, after),
    atEndOfTurn,
    random: rng.next,
    randomId: rng.id,
  };
}

export function virtualAgent(runtime: Runtime): Agent {
  return createSimAgent(runtime, {
    setup: () => ({ ms: 1, dropsIdle: false }),
    connect: connectTo,
  });
}

/**
 * A client on the virtual network. It is closed with the test, because its timers would keep the
 * virtual clock running for ever.
 */
export function virtualClient(
  t: TestContext,
  options: ClientOptions,
  ports: Partial<Ports> = {},
): Client {
  const { runtime = virtualRuntime(t), agent = virtualAgent(runtime) } = ports;
  const client = assembleClient(options, { runtime, agent });
  t.after(() => client.close());
  return client;
}
