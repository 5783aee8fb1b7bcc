import { Gauge, type Registry } from "prom-client";

export type Sample = { readonly labels?: Readonly<Record<string, string>>; readonly value: number };

export type GaugeSpec = {
  readonly name: string;
  readonly help: string;
  readonly labels?: readonly string[];
  /**
   * Called at each scrape, so it must only read memory. Null leaves the series out, because 0 would
   * look like a measurement.
   */
  readonly read: () => number | null | readonly Sample[];
};

export function addGauges(registry: Registry, specs: readonly GaugeSpec[]): void {
  for (const { name, help, labels: labelNames = [], read } of specs) {
    new Gauge({
      name,
      help,
      labelNames,
      registers: [registry],
      collect() {
        this.reset();
        // After a reset, prom-client gives a gauge without labels the value 0.
        this.remove({});
        const found = read() ?? [];
        for (const { labels = {}, value } of typeof found === "number"
          ? [{ value: found } as Sample]
          : found)
          this.set(labels, value);
      },
    });
  }
}
