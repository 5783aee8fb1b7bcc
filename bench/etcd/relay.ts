/**
 * Controls the relay of go/relay.go, which delays or partitions the traffic between the members of
 * one cluster.
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { host } from "../../cli/dev/layout.ts";
import { type Region, roundTripMs } from "../../cli/dev/wan.ts";
import { median } from "../paired/rounds.ts";
import type { Scope } from "../paired/run.ts";
import { startLineProcess } from "./line-process.ts";
import type { RoundTrip } from "./results.ts";

/**
 * `target` is the address of the peer port, and `header` a line in lower case that only this member
 * sends to its peers.
 */
export type RelayedMember = { readonly target: string; readonly header: string };
export type Relay = {
  readonly pid: number;
  /** The URL of each member through the relay. */
  readonly urls: readonly string[];
  /** @param regions of the members; null for no delay */
  setDelays(regions: readonly Region[] | null): Promise<void>;
  /** Stops forwarding between this member and the others, without closing a connection. */
  partition(member: number): Promise<void>;
  /** The same between two members only. */
  cutLink(member: number, peer: number): Promise<void>;
  heal(): Promise<void>;
  /** All bytes that it has forwarded. */
  bytes(): Promise<number>;
};
type Request = {
  readonly members?: readonly RelayedMember[];
  readonly oneWayMs?: readonly (readonly number[])[];
  readonly partition?: number;
  readonly peer?: number;
  readonly heal?: true;
};
type State = { readonly ports: readonly number[]; readonly bytes: number };

const pings = 11;

export async function startRelay(
  scope: Scope,
  goTool: string,
  members: readonly RelayedMember[],
): Promise<Relay> {
  const relay = startLineProcess<Request, State>(scope, "the relay", [goTool, "relay"]);
  const { ports } = await relay.call({ members });
  return {
    pid: relay.pid,
    urls: ports.map((port) => `http://${host}:${port}`),
    async setDelays(regions) {
      const delays = regions?.map((from) => regions.map((to) => roundTripMs(from, to) / 2));
      await relay.call({ oneWayMs: delays ?? members.map(() => members.map(() => 0)) });
    },
    partition: async (member) => void (await relay.call({ partition: member })),
    cutLink: async (member, peer) => void (await relay.call({ partition: member, peer })),
    heal: async () => void (await relay.call({ heal: true })),
    bytes: async () => (await relay.call({})).bytes,
  };
}

/** Times an echo between each pair of regions, through a relay of its own. */
export async function measureRoundTrips(
  scope: Scope,
  goTool: string,
  regions: readonly Region[],
): Promise<RoundTrip[]> {
  const echo = createServer({ noDelay: true }, (socket) =>
    socket.on("error", () => undefined).pipe(socket),
  ).listen(0, host);
  scope.defer(() => echo.close());
  await once(echo, "listening");
  const target = `${host}:${(echo.address() as AddressInfo).port}`;
  const headerOf = (region: Region) => `from: ${region.toLowerCase()}`;
  const members = regions.map((region) => ({ target, header: headerOf(region) }));
  const relay = await startRelay(scope, goTool, members);
  await relay.setDelays(regions);
  const pairs = regions.flatMap((from, index) =>
    regions.slice(index + 1).map((to) => ({ from, to })),
  );
  return Promise.all(
    pairs.map(async ({ from, to }) => {
      const socket = connect({
        host,
        port: Number(new URL(relay.urls[regions.indexOf(to)] ?? "").port),
        noDelay: true,
      });
      const timesMs: number[] = [];
      while (timesMs.length < pings) {
        const sentMs = performance.now();
        socket.write(`\r\n${headerOf(from)}\r\n`);
        await once(socket, "data");
        timesMs.push(performance.now() - sentMs);
      }
      socket.destroy();
      return { from, to, measuredMs: median(timesMs) };
    }),
  );
}
