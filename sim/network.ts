/**
 * The simulated network: regional latencies, loss, duplication, delay spikes, one-way partitions
 * and bandwidth limits.
 */
import {
  type PeerRequestOptions,
  type PeerResponse,
  type Peers,
  PeerUnreachable,
} from "../proposals/ports.ts";
import { assert } from "../protocol/assert.ts";
import type {
  PeerReply,
  PeerRequest,
  ReplyEnvelope,
  RequestEnvelope,
} from "../protocol/messages.ts";
import type { InstanceId, ReplicaId } from "../protocol/types.ts";
import {
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
  LATEST_VERSION,
} from "../protocol/wire/versioned.ts";
import { createLimitedLink, type LimitedLink } from "./bandwidth.ts";
import { type Process, running, type SimDatacenter } from "./datacenter.ts";
import type { FaultProfile } from "./fault-profile.ts";
import type { Event } from "./schedule.ts";
import { short } from "./trace.ts";
import { violate, type World } from "./world.ts";

/**
 * Round trips in milliseconds between nine regions (public measurements between clouds' regions,
 * rounded).
 */
const ROUND_TRIPS: readonly (readonly number[])[] = [
  [1, 60, 141, 21, 112, 170, 138, 200, 230],
  [60, 1, 71, 73, 152, 210, 198, 115, 190],
  [141, 71, 1, 127, 204, 175, 255, 180, 125],
  [21, 73, 127, 1, 101, 160, 140, 180, 220],
  [112, 152, 204, 101, 1, 70, 105, 260, 130],
  [170, 210, 175, 160, 70, 1, 92, 325, 60],
  [138, 198, 255, 140, 105, 92, 1, 310, 150],
  [200, 115, 180, 180, 260, 325, 310, 1, 300],
  [230, 190, 125, 220, 130, 60, 150, 300, 1],
];
export const REGIONS = ROUND_TRIPS.length;

export type Network = {
  peers(process: () => Process): Peers;
  /** Blocks messages in this direction only. */
  partition(from: SimDatacenter, to: SimDatacenter): void;
  heal(from: SimDatacenter, to: SimDatacenter): void;
  healAll(): void;
  /** Adds `ms` to the latency in this direction, for the rest of the run. */
  slowDown(from: SimDatacenter, to: SimDatacenter, ms: number): void;
  /** The round trip without jitter and faults. */
  roundTripMs(a: SimDatacenter, b: SimDatacenter): number;
  /**
   * Limits the datacenter's inbound and outbound bandwidth, each to `bytesPerMs`. null removes the
   * limit.
   */
  limitBandwidth(datacenter: SimDatacenter, bytesPerMs: number | null): LimitedLinks | null;
};

export type LimitedLinks = { readonly into: LimitedLink; readonly outOf: LimitedLink };

export type NetworkDeps = {
  readonly world: World;
  readonly faultProfile: () => FaultProfile;
  readonly datacenters: () => readonly SimDatacenter[];
  /** Messages are encoded and decoded as between real processes. */
  readonly encodes: boolean;
  /** Network latencies are divided by this factor. */
  readonly speedup: number;
  readonly onRequest: (from: Process, request: PeerRequest) => void;
  /** A reply leaves its replica. */
  readonly onReply: (from: Process, request: PeerRequest, reply: PeerReply) => void;
};

export function createNetwork(deps: NetworkDeps): Network {
  const { world } = deps;
  const rng = world.rng.fork("network");
  const corruptionRng = world.rng.fork("spoilt copies");
  const corrupted = new Set<SimDatacenter>();
  const blockedLinks = new Set<number>();
  const limitedLinks = new Map<SimDatacenter, LimitedLinks>();
  const linkId = (from: SimDatacenter, to: SimDatacenter) => from.number * 1024 + to.number;
  const slowLinks = new Map<number, number>();
  const oneWayMs = (from: SimDatacenter, to: SimDatacenter) =>
    (ROUND_TRIPS[from.region]?.[to.region] ?? 100) / 2 / deps.speedup +
    (slowLinks.get(linkId(from, to)) ?? 0);

  function delay(from: SimDatacenter, to: SimDatacenter): number {
    const { slow, slowMs } = deps.faultProfile();
    const ordinary = oneWayMs(from, to) * (1 + 0.1 * rng.next()) + 0.05;
    if (!rng.chance(slow)) return ordinary;
    world.coverage.count("message", "late");
    return ordinary + rng.next() * slowMs;
  }
  /**
   * Applies the latency, then the bandwidth limits of both ends. An abandoned call uses no more
   * bandwidth.
   */
  function carry(
    call: Call,
    from: SimDatacenter,
    to: SimDatacenter,
    bytes: () => number,
    arrive: () => void,
  ): void {
    const bottlenecks = [limitedLinks.get(from)?.outOf, limitedLinks.get(to)?.into].filter(
      (link) => link !== undefined,
    );
    const go = (at: number) => {
      const link = bottlenecks[at];
      if (link === undefined) return arrive();
      const abandon = link.carry(bytes(), () => {
        call.inFlight.delete(abandon);
        world.coverage.count("message", "over a limited link");
        go(at + 1);
      });
      call.inFlight.add(abandon);
    };
    world.schedule.after(delay(from, to), () => {
      if (bottlenecks.length === 0) arrive();
      else if (!call.isOver) go(0);
    });
  }
  const passes = (from: SimDatacenter, to: SimDatacenter, loss: number) =>
    !blockedLinks.has(linkId(from, to)) && !rng.chance(loss);

  /** A frozen process handles its messages and timeouts when it resumes. */
  function whenResumed(process: Process, run: () => void): void {
    const frozenMs = process.pausedUntilMs - world.schedule.nowMs();
    if (frozenMs > 0)
      world.schedule.after(frozenMs, () => void (process.alive && whenResumed(process, run)));
    else run();
  }

  /** Delivers the request once, to a random server of the destination. */
  function deliver(call: Call, envelope: RequestEnvelope): void {
    const { from, to, request } = call;
    const { loss, preAcceptLoss } = deps.faultProfile();
    if (!passes(from.datacenter, to, request.kind === "preAccept" ? loss + preAcceptLoss : loss))
      return world.coverage.count("message", "lost");
    const bytes = () => encodeRequest(LATEST_VERSION, envelope).length;
    carry(call, from.datacenter, to, bytes, () => {
      const servers = running(to);
      if (servers.length === 0) {
        world.coverage.count("message", "nobody there");
        if (rng.chance(0.5)) call.fail(`nobody listens at ${to.url}`);
        return;
      }
      const target = rng.pick(servers);
      world.trace.mix(request.kind, from.datacenter.number, to.number, instanceOf(request) ?? 0);
      world.trace.line(idsOf(request), () => `${from.name} -> ${target.name}  ${short(request)}`);
      whenResumed(target, () => void serve(call, target, envelope));
    });
  }
  async function serve(call: Call, target: Process, envelope: RequestEnvelope): Promise<void> {
    let response: ReplyEnvelope;
    try {
      response = await target.replica.handle(
        deps.encodes
          ? decodeRequest(LATEST_VERSION, bounded(world, encodeRequest(LATEST_VERSION, envelope)))
          : envelope,
      );
      if (deps.encodes)
        response = decodeReply(
          LATEST_VERSION,
          bounded(world, encodeReply(LATEST_VERSION, response)),
        );
    } catch (error) {
      violate(
        world,
        "crash",
        `${target.name} could not handle ${short(call.request)}: ${error instanceof Error ? error.stack : error}`,
      );
      return;
    }
    if (!target.alive) return;
    const { header, replies } = response;
    const [original] = replies;
    if (original === undefined) return violate(world, "crash", `${target.name} gave no reply`);
    deps.onReply(target, call.request, original);
    const reply = corruptSnapshot(call.from.datacenter, original);
    const { loss, replyLoss } = deps.faultProfile();
    if (!passes(target.datacenter, call.from.datacenter, 1 - (1 - loss) * (1 - replyLoss)))
      return world.coverage.count("message", "reply lost");
    const bytes = () => encodeReply(LATEST_VERSION, { header, replies: [reply] }).length;
    carry(call, target.datacenter, call.from.datacenter, bytes, () => {
      if (!call.from.alive) return;
      world.trace.mix(
        reply.kind,
        target.datacenter.number,
        call.from.datacenter.number,
        instanceOf(reply) ?? 0,
      );
      world.trace.line(
        idsOf(call.request),
        () => `${call.from.name} <- ${target.name}  ${short(reply)}`,
      );
      call.succeed({ header, reply });
    });
  }

  function corruptSnapshot(learner: SimDatacenter, reply: PeerReply): PeerReply {
    const { snapshotLoss, omitsDigest } = deps.faultProfile();
    if (reply.kind === "snapshotChangesOk" && reply.executed !== null && omitsDigest)
      return { ...reply, position: reply.position.split(" ")[0] ?? "" };
    if (reply.kind !== "snapshotRecords" || corrupted.has(learner)) return reply;
    // Without the source's digest, only the loss of a key can be detected: the digest at the end of
    // an epoch covers nothing else.
    const places = reply.writes.flatMap(({ kind }, i) =>
      kind === "value" || !omitsDigest ? [i] : [],
    );
    if (places.length === 0 || !corruptionRng.chance(snapshotLoss)) return reply;
    corrupted.add(learner);
    world.hasDefectiveSnapshot ||= omitsDigest;
    const gone = corruptionRng.pick(places);
    world.coverage.count("snapshot", omitsDigest ? "record lost without a digest" : "record lost");
    world.trace.line(
      [],
      () => `datacenter ${learner.number} is not given ${short(reply.writes[gone])}`,
    );
    return { ...reply, writes: reply.writes.filter((_, i) => i !== gone) };
  }

  function send(
    from: Process,
    url: string,
    to: ReplicaId | 0,
    request: PeerRequest,
    { timeoutMs, idleTimeoutMs = timeoutMs, signal }: PeerRequestOptions,
  ): Promise<PeerResponse> {
    return new Promise((resolve, reject) => {
      // A dead process sends nothing, and nobody awaits its promise.
      if (!from.alive) return;
      if (signal?.aborted === true)
        return reject(new PeerUnreachable("abandoned before it was sent"));
      const datacenter = deps.datacenters().find((each) => each.url === url);
      if (datacenter === undefined)
        return reject(new PeerUnreachable(`there is nothing at ${url}`));
      const end = () => {
        world.schedule.cancel(timer);
        signal?.removeEventListener("abort", abandon);
        call.isOver = true;
        for (const stop of call.inFlight) {
          world.coverage.count("message", "abandoned on a limited link");
          stop();
        }
      };
      const fail = (why: string) => {
        end();
        if (from.alive) whenResumed(from, () => reject(new PeerUnreachable(why)));
      };
      const abandon = () => fail("abandoned");
      // Bytes keep arriving while a message is on a limited link.
      const expireAfter = (leftMs: number): Event =>
        world.schedule.after(Math.min(leftMs, idleTimeoutMs), () => {
          if (leftMs > idleTimeoutMs && call.inFlight.size > 0)
            timer = expireAfter(leftMs - idleTimeoutMs);
          else fail(`no reply within ${idleTimeoutMs} ms`);
        });
      let timer = expireAfter(timeoutMs);
      signal?.addEventListener("abort", abandon);
      const succeed = (response: PeerResponse) => {
        end();
        whenResumed(from, () => resolve(response));
      };
      deps.onRequest(from, request);
      const call: Call = {
        from,
        to: datacenter,
        request,
        succeed,
        fail,
        inFlight: new Set(),
        isOver: false,
      };
      const envelope: RequestEnvelope = { header: from.replica.header(to), requests: [request] };
      deliver(call, envelope);
      if (!rng.chance(deps.faultProfile().duplicate)) return;
      world.coverage.count("message", "twice");
      deliver(call, envelope);
    });
  }

  return {
    peers(process) {
      let addresses: ReadonlyMap<ReplicaId, string> = new Map();
      return {
        async request(to, request, options) {
          const url = addresses.get(to);
          if (url === undefined) throw new PeerUnreachable(`replica ${to} has no known address`);
          return send(process(), url, to, request, options);
        },
        requestUrl: (url, to, request, options) => send(process(), url, to, request, options),
        setAddresses(next) {
          addresses = new Map(next);
        },
      };
    },
    partition: (from, to) => void blockedLinks.add(linkId(from, to)),
    heal: (from, to) => void blockedLinks.delete(linkId(from, to)),
    healAll: () => blockedLinks.clear(),
    slowDown: (from, to, ms) => void slowLinks.set(linkId(from, to), ms),
    roundTripMs: (a, b) => oneWayMs(a, b) + oneWayMs(b, a),
    limitBandwidth(datacenter, bytesPerMs) {
      limitedLinks.delete(datacenter);
      if (bytesPerMs === null) return null;
      const both = {
        into: createLimitedLink(world.schedule, bytesPerMs),
        outOf: createLimitedLink(world.schedule, bytesPerMs),
      };
      limitedLinks.set(datacenter, both);
      return both;
    },
  };
}

type Call = {
  readonly from: Process;
  readonly to: SimDatacenter;
  readonly request: PeerRequest;
  readonly succeed: (response: PeerResponse) => void;
  readonly fail: (why: string) => void;
  /** Cancels each transfer of this call on a bandwidth-limited link. */
  readonly inFlight: Set<() => void>;
  isOver: boolean;
};

function instanceOf(message: PeerRequest | PeerReply): InstanceId | null {
  return "id" in message && typeof message.id === "number" ? (message.id as InstanceId) : null;
}

function idsOf(request: PeerRequest): readonly InstanceId[] {
  const id = instanceOf(request);
  // File heartbeats under a nonexistent instance, so that they stay out of failure reports.
  return id === null ? [0 as InstanceId] : [id];
}

/** The codec's own bound is fixed, and a run with scaled-down sizes would never reach it. */
function bounded({ limits }: World, message: Uint8Array): Uint8Array {
  assert(message.length <= limits.encodedBytesMax, "encode: the message is too long");
  return message;
}
