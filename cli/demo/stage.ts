/** The state that the steps of the demo share, and the functions that print. */

import { type Client, createClient } from "../../epoxy-client/src/client.ts";
import { quantile } from "../../sim/lab/quantile.ts";
import type { LocalCluster } from "../dev/cluster.ts";
import { apiUrl, type DatacenterPlace } from "../dev/layout.ts";

/** A step of the demo failed. */
export class DemoFailure extends Error {
  override readonly name = "DemoFailure";
}

export type Stage = {
  readonly cluster: LocalCluster;
  readonly signal: AbortSignal;
  readonly places: DatacenterPlace[];
  /** One client per datacenter, with only that endpoint. */
  readonly clients: Map<number, Client>;
  /**
   * Every acknowledged write, as key and value. At the end, each datacenter must have all of them.
   */
  readonly acknowledged: Map<string, string>;
};

export function createStage(cluster: LocalCluster, signal: AbortSignal): Stage {
  const places = [...cluster.layout.datacenters];
  const stage: Stage = { cluster, signal, places, clients: new Map(), acknowledged: new Map() };
  for (const place of places) addClient(stage, place);
  return stage;
}

export function addClient(stage: Stage, place: DatacenterPlace): void {
  stage.clients.set(place.number, makeClient(place));
}

function makeClient(place: DatacenterPlace): Client {
  return createClient({ endpoints: [apiUrl(place)], timeoutMs: 10_000 });
}

export function stageClient(stage: Stage, number: number): Client {
  const client = stage.clients.get(number);
  if (client === undefined) throw new DemoFailure(`there is no datacenter ${number}`);
  return client;
}

export function say(text = ""): void {
  process.stdout.write(`${text}\n`);
}

export function title(text: string): void {
  const bold = process.stdout.isTTY ? ["\x1b[1m", "\x1b[0m"] : ["", ""];
  say(`\n${bold[0]}${text}${bold[1]}`);
}

/** @throws DemoFailure */
export function check(condition: boolean, otherwise: string): void {
  if (!condition) throw new DemoFailure(otherwise);
}

export function percentile(values: readonly number[], share: number): number {
  return quantile(
    values.toSorted((a, b) => a - b),
    share,
  );
}

export function ms(value: number): string {
  return `${value < 10 ? value.toFixed(1) : value.toFixed(0)} ms`;
}
