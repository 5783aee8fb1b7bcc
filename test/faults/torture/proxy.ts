/**
 * Network fault injection for each directed link between datacenters. A relay in front of each peer
 * port reads whole messages, identifies their sender, and delays, drops, duplicates, holds back or
 * replays them. A reply uses the reverse link. These faults need individual messages, so streams
 * are allowed only while links have no faults but partitions.
 */
import {
  Agent,
  createServer,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from "node:http";
import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { PeerRequest, RequestHeader } from "../../../protocol/messages.ts";
import { decodeRequest, LATEST_VERSION } from "../../../protocol/wire/versioned.ts";
import { createLimitedLink, type LimitedLink } from "../../../sim/bandwidth.ts";
import type { Rng } from "../../../sim/random.ts";
import { type Carry, isRefused, relayStream } from "./streams.ts";

export type FaultProfile = {
  /** One way, evenly distributed: messages overtake each other. */
  readonly delayMs: readonly [number, number];
  /** Probabilities, of one message. */
  readonly loss: number;
  readonly duplication: number;
  /** Held back for `lateMs`: long after anybody waits for it. */
  readonly late: number;
  readonly lateMs: number;
  /** Kept, and sent again by `replayAll`. */
  readonly replay: number;
  /** A partition. silent: messages are dropped. refused: the connection closes at once. */
  readonly blocked: "no" | "silent" | "refused";
};
export const fair: FaultProfile = {
  delayMs: [0, 0],
  loss: 0,
  duplication: 0,
  late: 0,
  lateMs: 0,
  replay: 0,
  blocked: "no",
};

export type Links = {
  /**
   * Listens on `port` for what is meant for the datacenter, and passes it on to the ports of its
   * servers in turn.
   */
  open(datacenter: number, port: number, ...targets: number[]): Promise<void>;
  /** Of what `from` sends to `to`, replies among it. */
  set(from: number, to: number, faultProfile: Partial<FaultProfile>, rng: Rng): void;
  partition(from: number, to: number, how?: "silent" | "refused"): void;
  /**
   * Limits the datacenter's inbound and outbound bandwidth, each to `bytesPerMs`. null removes the
   * limit.
   */
  limitBandwidth(datacenter: number, bytesPerMs: number | null): void;
  /** Removes all faults. Messages in flight keep their delays. */
  heal(): void;
  /** Sends again what was kept, old as it is; resolves with how many. */
  replayAll(): Promise<number>;
  /**
   * Shows the listener each request that reaches a relay, whether or not it is delivered. null
   * removes the listener.
   */
  observe(listener: ((request: PeerRequest) => void) | null): void;
  readonly counts: Readonly<
    Record<"passed" | "lost" | "doubled" | "late" | "replayed" | "delayed", number>
  >;
  close(): Promise<void>;
};

type Message = {
  readonly to: number;
  readonly path: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
};
type Reply = { readonly status: number; readonly type: string; readonly body: Buffer };
const keptMax = 2_000;
/** As long as any sender waits for anything, and longer. */
const responseTimeoutMs = 60_000;

const realTime = {
  nowMs: () => performance.now(),
  after: (ms: number, run: () => void) => setTimeout(run, Math.max(0, ms)),
  cancel: (timer: NodeJS.Timeout) => clearTimeout(timer),
};

export function createLinks(): Links {
  const lines = new Map<number, { readonly into: LimitedLink; readonly outOf: LimitedLink }>();
  const weathers = new Map<
    string,
    { readonly faultProfile: FaultProfile; readonly rng: Rng | null }
  >();
  const targets = new Map<number, () => number[]>();
  /** A datacenter that rejoins gets a new replica id, which the requests to its relay name. */
  const datacenters = new Map<number, number>();
  const datacenterOf = (replica: number) => datacenters.get(replica) ?? replica;
  const servers: Server[] = [];
  const agent = new Agent({ keepAlive: true });
  const kept: Message[] = [];
  const counts = { passed: 0, lost: 0, doubled: 0, late: 0, replayed: 0, delayed: 0 };
  const of = (from: number, to: number) =>
    weathers.get(`${from}>${to}`) ?? { faultProfile: fair, rng: null };
  const set = (from: number, to: number, faultProfile: Partial<FaultProfile>, rng: Rng | null) =>
    void weathers.set(`${from}>${to}`, { faultProfile: { ...fair, ...faultProfile }, rng });

  let listener: ((request: PeerRequest) => void) | null = null;
  const onMessage = (body: Buffer) => {
    if (listener !== null) for (const each of requestsIn(body)) listener(each);
  };

  /** @returns false when it does not arrive */
  async function travel(from: number, to: number): Promise<boolean> {
    const { faultProfile, rng } = of(from, to);
    if (faultProfile.blocked !== "no" || rng?.chance(faultProfile.loss) === true) {
      counts.lost++;
      return false;
    }
    const [least, most] = faultProfile.delayMs;
    let delayMs = rng?.between(least, most) ?? 0;
    if (rng?.chance(faultProfile.late) === true) {
      counts.late++;
      delayMs += faultProfile.lateMs;
    }
    if (delayMs > 0) {
      counts.delayed++;
      await sleep(delayMs, undefined, { ref: false });
      // A partition that began during the delay also drops the messages in flight.
      if (of(from, to).faultProfile.blocked !== "no") return false;
    }
    counts.passed++;
    return true;
  }

  /**
   * Applies the bandwidth limits.
   * @returns false if the sender disconnected meanwhile, which cancels the transfer
   */
  async function carry(
    from: number,
    to: number,
    bytes: number,
    response: ServerResponse | Duplex,
  ): Promise<boolean> {
    for (const line of [lines.get(from)?.outOf, lines.get(to)?.into]) {
      if (line === undefined) continue;
      if (response.destroyed) return false;
      const arrives = await new Promise<boolean>((resolve) => {
        const cancel = () => {
          giveUp();
          resolve(false);
        };
        const giveUp = line.carry(bytes, () => {
          response.off("close", cancel);
          resolve(true);
        });
        response.once("close", cancel);
      });
      if (!arrives) return false;
    }
    return true;
  }

  async function relay(message: Message, response: ServerResponse): Promise<void> {
    onMessage(message.body);
    const { to } = message;
    const header = headerOf(message);
    if (header.to !== 0) datacenters.set(header.to, to);
    const from = datacenterOf(header.from);
    const { faultProfile, rng } = of(from, to);
    if (faultProfile.blocked === "refused") return void response.destroy();
    if (rng?.chance(faultProfile.replay) === true && kept.length < keptMax) kept.push(message);
    if (rng?.chance(faultProfile.duplication) === true) {
      counts.doubled++;
      void travel(from, to).then((arrives) => (arrives ? pass(message) : null));
    }
    if (!(await travel(from, to))) return;
    if (!(await carry(from, to, message.body.length, response))) return;
    const reply = await pass(message);
    if (reply === null) return void response.destroy();
    if (of(to, from).faultProfile.blocked === "refused") return void response.destroy();
    // A sender that gets no reply times out by itself.
    if (
      !(await travel(to, from)) ||
      !(await carry(to, from, reply.body.length, response)) ||
      response.destroyed
    )
      return;
    response
      .writeHead(reply.status, { "content-type": reply.type, "content-length": reply.body.length })
      .end(reply.body);
  }

  const deliver: Carry = async (from, to, bytes, sender) => {
    const { faultProfile, rng } = of(from, to);
    if (rng !== null || faultProfile.blocked === "refused") return "cut";
    return faultProfile.blocked === "silent" || !(await carry(from, to, bytes, sender))
      ? "lost"
      : "pass";
  };

  /** Returns null if no server is reachable, or the one that took the message went down. */
  function pass(
    message: Message,
    [port, ...others] = targets.get(message.to)?.() ?? [],
  ): Promise<Reply | null> {
    const { path, headers, body } = message;
    return new Promise((resolve) => {
      const { connection, host, ...rest } = headers;
      const options = {
        agent,
        host: "127.0.0.1",
        port,
        path,
        method: "POST",
        headers: rest,
        timeout: responseTimeoutMs,
      };
      const outgoing = request(options, (incoming) => {
        collect(incoming).then(
          (bytes) =>
            resolve({
              status: incoming.statusCode ?? 502,
              type: incoming.headers["content-type"] ?? "",
              body: bytes,
            }),
          () => resolve(null),
        );
      });
      outgoing.once("timeout", () => outgoing.destroy());
      outgoing.once("error", (error) =>
        resolve(isRefused(error) && others.length > 0 ? pass(message, others) : null),
      );
      outgoing.end(body);
    });
  }

  return {
    counts,
    set,
    observe(next) {
      listener = next;
    },
    partition: (from, to, how = "silent") => set(from, to, { blocked: how }, null),
    heal: () => weathers.clear(),
    limitBandwidth(datacenter, bytesPerMs) {
      if (bytesPerMs === null) lines.delete(datacenter);
      else
        lines.set(datacenter, {
          into: createLimitedLink(realTime, bytesPerMs),
          outOf: createLimitedLink(realTime, bytesPerMs),
        });
    },
    async open(datacenter, port, ...ports) {
      targets.set(datacenter, takingTurns(ports));
      // Streams are few and carry most votes. With turns of their own they are spread evenly.
      const forStream = takingTurns(ports);
      const server = createServer(
        { keepAliveTimeout: 120_000, requestTimeout: 0 },
        (incoming, response) => {
          response.on("error", () => undefined);
          collect(incoming).then(
            (body) =>
              relay(
                { to: datacenter, path: incoming.url ?? "/", headers: incoming.headers, body },
                response,
              ),
            () => response.destroy(),
          );
        },
      );
      server.on("upgrade", (incoming, near) => {
        if ([...weathers.values()].some(({ rng }) => rng !== null)) near.destroy();
        else
          relayStream(incoming, near, {
            to: datacenter,
            ports: forStream(),
            datacenterOf,
            deliver,
            onMessage,
          });
      });
      servers.push(server);
      await new Promise<void>((resolve, reject) => {
        server.once("error", reject);
        server.listen(port, "127.0.0.1", resolve);
      });
    },
    async replayAll() {
      const all = kept.splice(0);
      for (const message of all) await pass(message);
      counts.replayed += all.length;
      return all.length;
    },
    async close() {
      agent.destroy();
      for (const server of servers) {
        server.closeAllConnections();
        await new Promise((resolve) => server.close(resolve));
      }
    },
  };
}

/** Each call gives all ports in the order in which to try them, and begins with the next one. */
function takingTurns(ports: readonly number[]): () => number[] {
  let turn = 0;
  return () => {
    turn = (turn + 1) % ports.length;
    return [...ports.slice(turn), ...ports.slice(0, turn)];
  };
}

/** The id is 0 for a joining replica without one, and in a malformed message. */
function headerOf({ path, body }: Message): Pick<RequestHeader, "from" | "to"> {
  try {
    return decodeRequest(Number(/^\/v(\d+)\//.exec(path)?.[1] ?? 0), body).header;
  } catch {
    return { from: 0, to: 0 };
  }
}

/** Empty for the other traffic of a peer port, such as the console's queries. */
function requestsIn(body: Buffer): readonly PeerRequest[] {
  try {
    return decodeRequest(LATEST_VERSION, body).requests;
  } catch {
    return [];
  }
}

async function collect(incoming: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of incoming) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}
