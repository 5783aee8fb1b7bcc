/**
 * The connections between regions. Unlike the simulator's network, they deliver in order and
 * retransmit, so a lost packet causes head-of-line blocking as in TCP. Congestion control is not
 * modelled.
 */
import {
  type PeerRequestOptions,
  type PeerResponse,
  type Peers,
  PeerUnreachable,
} from "../../../proposals/ports.ts";
import type { PeerRequest } from "../../../protocol/messages.ts";
import type { ReplicaId } from "../../../protocol/types.ts";
import { encodeReply, encodeRequest, LATEST_VERSION } from "../../../protocol/wire/versioned.ts";
import { createLimitedLink, type LimitedLink } from "../../../sim/bandwidth.ts";
import { type Process, pausedMs, running, type SimDatacenter } from "../../../sim/datacenter.ts";
import type { World } from "../../../sim/world.ts";

export type Direction = {
  readonly from: SimDatacenter;
  readonly to: SimDatacenter;
  readonly isReply: boolean;
};
export type Links = {
  peers(process: () => Process): Peers;
  /** Whether a packet that is sent at this time is lost. */
  drops: (direction: Direction, atMs: number) => boolean;
  /** The CPU time of one peer request in this region. All its messages queue for one core. */
  readonly cpuMs: Map<SimDatacenter, number>;
  /** Limits the region's outbound bandwidth, which its large messages share. */
  limitUplink(region: SimDatacenter, bytesPerMs: number): void;
};
type Dependencies = {
  readonly world: World;
  readonly regions: () => readonly SimDatacenter[];
  readonly roundTripMs: (a: SimDatacenter, b: SimDatacenter) => number;
  readonly onRequest: (request: PeerRequest) => void;
};
type Stream = Direction & { lastArrivalMs: number };
/**
 * A load balancer assigns a connection to one server, which keeps it until it exits or sends
 * GOAWAY.
 */
type Connection = {
  readonly requests: Stream;
  readonly replies: Stream;
  server: Process | undefined;
};

/** Linux adds at least this to the round trip for its retransmission timeout. */
const RTO_MS_MIN = 200;
/** By then the sender has closed the connection. */
const RETRANSMIT_MS_MAX = 2_000;
const JITTER = 0.04;
/** Larger messages have connections of their own. */
const STREAM_BYTES_MAX = 16 * 1024;

export function createLinks({ world, regions, roundTripMs, onRequest }: Dependencies): Links {
  const { schedule } = world;
  const rng = world.rng.fork("links");
  const uplinks = new Map<SimDatacenter, LimitedLink>();
  const cpuFreeAtMs = new Map<SimDatacenter, number>();

  /**
   * The time until a packet gets through: one fast retransmit, then exponential backoff. Null if it
   * never does.
   */
  function retransmitMs(stream: Stream, tripMs: number): number | null {
    for (let attempt = 0, ms = 0; ms <= RETRANSMIT_MS_MAX; attempt++) {
      if (!links.drops(stream, schedule.nowMs() + ms)) return ms;
      ms += attempt === 0 ? 1.25 * tripMs : (tripMs + RTO_MS_MIN) * 2 ** (attempt - 1);
    }
    return null;
  }

  function transmit(stream: Stream, size: () => number, arrive: () => void): void {
    const tripMs = roundTripMs(stream.from, stream.to);
    const lostMs = retransmitMs(stream, tripMs);
    if (lostMs === null) return;
    const delayMs = lostMs + (tripMs / 2) * (1 + JITTER * rng.next());
    const uplink = uplinks.get(stream.from);
    const bytes = uplink === undefined ? 0 : size();
    if (bytes > STREAM_BYTES_MAX) uplink?.carry(bytes, () => void schedule.after(delayMs, arrive));
    else
      stream.lastArrivalMs = schedule.after(
        Math.max(delayMs, stream.lastArrivalMs - schedule.nowMs()),
        arrive,
      ).atMs;
  }

  /** A message waits in the socket while its process is paused or has no CPU. */
  function receive(process: Process, cpuMs: number, handle: () => void): void {
    const nowMs = schedule.nowMs();
    const freeAtMs = Math.max(nowMs, cpuFreeAtMs.get(process.datacenter) ?? 0) + cpuMs;
    cpuFreeAtMs.set(process.datacenter, freeAtMs);
    const waitMs = Math.max(freeAtMs - nowMs, pausedMs(process, nowMs));
    const run = () => void (process.alive && handle());
    if (waitMs > 0) schedule.after(waitMs, run);
    else run();
  }

  /** Calls `respond` with null if the connection is refused. */
  function exchange(
    sender: Process,
    connection: Connection,
    to: ReplicaId | 0,
    request: PeerRequest,
    respond: (response: PeerResponse | null) => void,
  ): void {
    const envelope = { header: sender.replica.header(to), requests: [request] };
    const requestBytes = () => encodeRequest(LATEST_VERSION, envelope).length;
    const reply = (response: PeerResponse | null, size = () => 0) =>
      transmit(connection.replies, size, () => receive(sender, 0, () => respond(response)));
    transmit(connection.requests, requestBytes, () => {
      if (connection.server?.alive !== true)
        connection.server = rng.pick(running(connection.requests.to));
      const { server } = connection;
      if (server === undefined) return reply(null);
      receive(server, links.cpuMs.get(server.datacenter) ?? 0, async () => {
        const handled = await server.replica.handle(envelope);
        if (server.replica.isBackingOff())
          transmit(
            connection.replies,
            () => 0,
            () => reconnect(connection, server),
          );
        const response = { header: handled.header, reply: handled.replies[0] } as PeerResponse;
        if (server.alive) reply(response, () => encodeReply(LATEST_VERSION, handled).length);
      });
    });
  }

  function peers(process: () => Process): Peers {
    const connections = new Map<SimDatacenter, Connection>();
    let addresses: ReadonlyMap<ReplicaId, string> = new Map();
    const requestUrl = (
      url: string | undefined,
      to: ReplicaId | 0,
      request: PeerRequest,
      { timeoutMs, signal }: PeerRequestOptions,
    ) =>
      new Promise<PeerResponse>((resolve, reject) => {
        const sender = process();
        const region = regions().find((each) => each.url === url);
        if (!sender.alive) return;
        if (region === undefined || signal?.aborted === true)
          return reject(new PeerUnreachable("not sent"));
        const settle = (response: PeerResponse | null) => {
          cancelTimeout();
          signal?.removeEventListener("abort", giveUp);
          if (response !== null) resolve(response);
          else if (sender.alive) reject(new PeerUnreachable("no reply"));
        };
        const giveUp = () => settle(null);
        const cancelTimeout = sender.clock.after(timeoutMs, giveUp);
        signal?.addEventListener("abort", giveUp);
        const connection = connections.get(region) ?? connect(sender.datacenter, region);
        connections.set(region, connection);
        onRequest(request);
        exchange(sender, connection, to, request, settle);
      });
    return {
      requestUrl,
      request: (to, request, options) => requestUrl(addresses.get(to), to, request, options),
      setAddresses(next) {
        addresses = new Map(next);
      },
    };
  }

  const links: Links = {
    peers,
    drops: () => false,
    cpuMs: new Map(),
    limitUplink: (region, bytesPerMs) =>
      void uplinks.set(region, createLimitedLink(schedule, bytesPerMs)),
  };
  return links;
}

function reconnect(connection: Connection, from: Process): void {
  if (connection.server === from) connection.server = undefined;
}

function connect(from: SimDatacenter, to: SimDatacenter): Connection {
  return {
    requests: { from, to, isReply: false, lastArrivalMs: 0 },
    replies: { from: to, to: from, isReply: true, lastArrivalMs: 0 },
    server: undefined,
  };
}
