/** prom-client's default metrics of the process and of Node. */
import { collectDefaultMetrics, Gauge, Registry } from "prom-client";

/**
 * The event loop monitor wakes the process this often. At prom-client's default of 10 ms it causes
 * most wake-ups of an idle process.
 */
const SAMPLE_EVERY_MS = 100;
/** These report the time between two samples, which is the sampling interval plus the lag. */
const INCLUDES_INTERVAL = /^nodejs_eventloop_lag_(min|max|mean|p\d+)_seconds$/;

/**
 * The interval is subtracted from the event loop lag, so that an alert's threshold does not depend
 * on it.
 */
export function addRuntimeMetrics(registry: Registry): void {
  const defaults = new Registry();
  collectDefaultMetrics({ register: defaults, eventLoopMonitoringPrecision: SAMPLE_EVERY_MS });
  for (const { name, help } of defaults.getMetricsAsArray()) {
    const metric = defaults.getSingleMetric(name) as Gauge;
    registry.registerMetric(
      INCLUDES_INTERVAL.test(name) ? withoutInterval(metric, name, help) : metric,
    );
  }
}

function withoutInterval(sampled: Gauge, name: string, help: string): Gauge {
  return new Gauge({
    name,
    help,
    registers: [],
    async collect() {
      const [sample] = (await sampled.get()).values;
      this.set(Math.max(0, (sample?.value ?? 0) - SAMPLE_EVERY_MS / 1_000));
    },
  });
}
