/** The process of `epoxy consul-gateway`. */
import { once } from "node:events";
import { systemRuntime } from "../epoxy-client/src/core/runtime.ts";
import { createAgent } from "../epoxy-client/src/transport/undici-agent.ts";
import { systemClock } from "../server/clock.ts";
import { addConnectionClose, closeGracefully } from "../server/http/closing.ts";
import { listen } from "../server/http/listen.ts";
import type { Listen } from "../server/settings/listen.ts";
import { stopOnSignals } from "../server/stop-on-signals.ts";
import { addRuntimeMetrics } from "../server/telemetry/runtime-metrics.ts";
import { buildGateway, type GatewayOptions } from "./gateway.ts";

/** Longer than the timeout of a write. */
const SHUTDOWN_MS = 9_000;

/**
 * Serves until SIGTERM or SIGINT. Blocked queries then get their current result, and writes in
 * flight complete.
 *
 * @param followsRestores whether to start over when another cluster has replaced the first. All
 *   that a gateway has cached belongs to its cluster, so it is rebuilt (spec/CONSUL.md step 5)
 */
export async function runGateway(
  options: GatewayOptions,
  at: Listen,
  followsRestores: boolean,
): Promise<void> {
  const { stopping } = stopOnSignals(options.log);
  const stopped = once(stopping, "abort");
  while (!stopping.aborted) {
    const { app, registry, replaced } = buildGateway(options, {
      agent: createAgent(options.client),
      runtime: systemRuntime,
    });
    const ended = followsRestores ? Promise.race([stopped, once(replaced, "abort")]) : stopped;
    addRuntimeMetrics(registry);
    addConnectionClose(app);
    await listen(app, at, "Consul's clients");
    await ended;
    if (!stopping.aborted)
      options.log.warn(
        {},
        "the endpoints now belong to another cluster, which the gateway follows",
      );
    await closeGracefully(app, systemClock, SHUTDOWN_MS);
  }
}
