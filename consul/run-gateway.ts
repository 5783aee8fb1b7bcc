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
 */
export async function runGateway(options: GatewayOptions, at: Listen): Promise<void> {
  const stopped = once(stopOnSignals(options.log).stopping, "abort");
  const { app, registry } = buildGateway(options, {
    agent: createAgent(options.client),
    runtime: systemRuntime,
  });
  addRuntimeMetrics(registry);
  addConnectionClose(app);
  await listen(app, at, "Consul's clients");
  await stopped;
  await closeGracefully(app, systemClock, SHUTDOWN_MS);
}
