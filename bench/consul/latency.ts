/** One client's calls through the gateway, each paired with the native call that does the same. */
import { randomUUID } from "node:crypto";
import { roundTripMs } from "../../cli/dev/wan.ts";
import { table } from "../../cli/output.ts";
import { formatNumber } from "../paired/report.ts";
import { inTurn, median, ratios } from "../paired/rounds.ts";
import type { Scope } from "../paired/run.ts";
import { type Apis, forSeconds, repeat, type Send, startApis, timeMs, value } from "./cluster.ts";

const regions = ["CA", "VA", "EU"] as const;
/** With three voters, a datacenter and its nearest peer are a quorum. */
const quorumMs = Math.min(...regions.slice(1).map((other) => roundTripMs(regions[0], other)));
const sides = ["native", "gateway"] as const;
const clients = 64;
const listedKeys = 10;

type Side = (typeof sides)[number];
type Key = { readonly path: string; readonly version: string };
type Call = { readonly name: string } & Record<Side, (key: Key) => Promise<unknown>>;
type Settings = Readonly<Record<"pairs" | "warmUpSeconds" | "port", number>>;

export async function compareLatency(
  scope: Scope,
  { pairs, warmUpSeconds, port }: Settings,
): Promise<void> {
  const apis = await startApis(scope, { datacenters: regions.length, regions, port });
  const calls = await prepareCalls(apis);
  await repeat(clients, forSeconds(warmUpSeconds), async (n) => {
    for (const side of sides) await calls[n % calls.length]?.[side](await createKey(apis[side]));
  });
  const rows: string[][] = [];
  for (const call of calls) {
    const keys: Record<Side, Key>[] = [];
    const addKeys = async () =>
      keys.push({ native: await createKey(apis.native), gateway: await createKey(apis.gateway) });
    await repeat(clients, (n) => n < pairs, addKeys);
    const ms: Record<Side, number[]> = { native: [], gateway: [] };
    for (const [pair, key] of keys.entries())
      for (const side of inTurn(sides, pair))
        ms[side].push(await timeMs(() => call[side](key[side])));
    const figures = [
      median(ms.native),
      median(ms.gateway),
      median(ratios(ms.gateway, ms.native)),
      median(ms.gateway) / quorumMs,
    ];
    rows.push([call.name, ...figures.map((figure) => formatNumber(figure, 2))]);
  }
  console.log(
    `\nOne client in ${regions[0]} of ${regions.join(", ")}: medians of ${pairs} pairs. A quorum round trip takes ${quorumMs} ms.`,
  );
  console.log(
    table(
      ["call", "native, ms", "gateway, ms", "ratio within a pair", "gateway, round trips"],
      rows,
      true,
    ),
  );
}

/** Each call gets a key of its own, so that it does not conflict with the previous one. */
async function createKey(send: Send): Promise<Key> {
  const path = `/v1/kv/keys/${randomUUID()}`;
  await send("PUT", path, value.toUpperCase());
  return { path, version: (await send("GET", path)).version };
}

async function prepareCalls({ native, gateway }: Apis): Promise<Call[]> {
  const granted = await native("POST", "/v1/leases", '{"ttlMs":3600000}', {
    "content-type": "application/json",
  });
  const { id: lease } = JSON.parse(granted.text) as { id: string };
  const { ID: session } = JSON.parse(
    (await gateway("PUT", "/v1/session/create", '{"TTL":"1800s"}')).text,
  ) as { ID: string };
  await Promise.all(
    Array.from({ length: listedKeys }, (_, n) => gateway("PUT", `/v1/kv/quiet/${n}`, value)),
  );
  return [
    {
      name: "put",
      native: ({ path }) => native("PUT", path, value),
      gateway: ({ path }) => gateway("PUT", path, value),
    },
    {
      name: "cas",
      native: ({ path, version }) => native("PUT", path, value, { "if-match": version }),
      gateway: ({ path, version }) => gateway("PUT", `${path}?cas=${version}`, value),
    },
    {
      name: "acquire",
      native: ({ path }) =>
        native("PUT", `${path}/lock`, value, { "if-none-match": "*", "epoxy-lease": lease }),
      gateway: ({ path }) => gateway("PUT", `${path}/lock?acquire=${session}`, value),
    },
    {
      name: "get",
      native: ({ path }) => native("GET", `${path}?read=linearizable`),
      gateway: ({ path }) => gateway("GET", path),
    },
    {
      name: `quiet list of ${listedKeys} keys`,
      native: () => native("GET", "/v1/kv?prefix=quiet/&read=linearizable"),
      gateway: () => gateway("GET", "/v1/kv/quiet/?recurse"),
    },
  ];
}
