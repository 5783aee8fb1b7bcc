/**
 * A program that compiled with 0.4.0, which added four methods and the type `FullClient`. Nothing
 * runs it. No statement may be changed to make a later release pass.
 */
import {
  type Client,
  createClient,
  type FullClient,
  type KeyHistory,
  type Snapshot,
} from "../../epoxy-client/src/client.ts";

const connect = () => createClient({ endpoints: ["http://127.0.0.1:7110"] });

export async function callAddedMethods(): Promise<[KeyHistory, Snapshot]> {
  const client = connect();
  const { rollback, ...others } = client;
  await rollback("motto", 1);
  // @ts-expect-error A version is a number.
  await rollback("motto", "first");
  for await (const each of others.watchBatches({ prefix: "a/", progress: true }))
    if (each.event === "progress") each.data.ageMs.toFixed();
  return [await client.history.call(client, "motto"), await client.snapshot({ prefix: "a/" })];
}

type Backups = { snapshot(): Promise<Snapshot> };
export const ownInterface = (): Backups => connect();

export const picked: Pick<FullClient, "snapshot"> = {
  snapshot: async (options) => ({ entries: [], position: String(options?.prefix) }),
};
export const resultOf = (given: Awaited<ReturnType<FullClient["snapshot"]>>): Snapshot => given;

/** A double of the whole client of 0.4.0. */
export function fullDouble(
  base: Client,
  { history, rollback, snapshot, watchBatches }: FullClient,
): FullClient {
  return { ...base, history, rollback, snapshot, watchBatches };
}

export function incompleteDouble(base: Client): FullClient {
  // @ts-expect-error It lacks the four methods.
  return { ...base };
}

export interface Traced extends FullClient {
  readonly spans: string[];
}
export const narrow = (traced: Traced): [FullClient, Client] => [traced, traced];

const isFull = (client: Client): client is FullClient => "history" in client;
export function withGuard(client: Client): Promise<unknown> {
  return isFull(client) ? client.history("motto") : client.get("motto");
}

export function commonType(base: Client): Promise<unknown> {
  const all = [connect(), base];
  all.push({ ...base });
  // @ts-expect-error A `Client` lacks the method.
  return base.history("motto");
}
