/** Two sides of the peer port over real sockets, for its tests. */

import type { TestContext } from "node:test";
import { fixedLimits } from "../../protocol/limits.ts";
import type {
  PeerReply,
  PeerRequest,
  ReplyEnvelope,
  RequestEnvelope,
  RequestHeader,
} from "../../protocol/messages.ts";
import type { Epoch, Key, ReplicaId } from "../../protocol/types.ts";
import type { Tls } from "../../server/access/certificates.ts";
import { type Live, live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { listen } from "../../server/http/listen.ts";
import { createHttpPeers, type HttpPeersDeps } from "../../server/peers/client.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { buildPeerApp, type PeerAppDeps } from "../../server/peers/port.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { until } from "../support/steady-cluster.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { fakePeerDeps, liveSecrets, noMeter, type PeerChange } from "./fake-replica.ts";

export const two = 2 as ReplicaId;
const cluster = "00000000000000000000000000000001";
const incarnation = "00000000000000000000000000000002";
export const header = (to: ReplicaId | 0): RequestHeader => ({
  clusterId: cluster,
  from: 1 as ReplicaId,
  to,
  incarnation,
  epoch: 1 as Epoch,
  counter: 5,
});
export const secret = new Secret("s".repeat(32));
export const kvGet = (key: string): PeerRequest => ({ kind: "kvGet", key: key as Key });
export const small: PeerRequest = { kind: "freeze", epoch: 1 as Epoch };
export const health: PeerRequest = { kind: "healthCheck" };
/** With the largest value that there may be. */
export const large: PeerRequest = {
  kind: "preAccept",
  epoch: 1 as Epoch,
  id: 1_099_511_627_777 as never,
  payload: {
    seq: 1,
    entries: [
      {
        commands: [
          { kind: "set", key: "a" as Key, value: new Uint8Array(fixedLimits.valueBytesMax) },
        ],
        idempotency: null,
      },
    ],
  },
  deps: { floor: [], explicit: [] },
};

export function respond(request: PeerRequest): PeerReply {
  if (request.kind === "kvGet")
    return { kind: "kvValue", value: Buffer.from(request.key, "latin1"), version: 1 };
  if (request.kind === "healthCheck")
    return {
      kind: "healthOk",
      clusterId: cluster,
      replica: two,
      incarnation,
      status: "active",
      build: "b",
    };
  return { kind: "ok" };
}

export const replyEnvelope = (replies: readonly PeerReply[]): ReplyEnvelope => ({
  header: { from: two, incarnation, epoch: 1 as Epoch, status: "active", counter: 9 },
  replies,
});

type Handle = (envelope: RequestEnvelope) => Promise<ReplyEnvelope>;

export async function pair(
  t: TestContext,
  options: {
    readonly handle?: Handle;
    readonly app?: PeerChange<PeerAppDeps>;
    readonly peers?: PeerChange<HttpPeersDeps>;
    readonly tls?: Live<Tls | null>;
  } = {},
) {
  useSteadyTimeouts(t);
  const envelopes: RequestEnvelope[] = [];
  const handle: Handle = async (envelope) => {
    envelopes.push(envelope);
    return options.handle === undefined
      ? replyEnvelope(envelope.requests.map(respond))
      : options.handle(envelope);
  };
  const app = buildPeerApp(fakePeerDeps(handle, options.app), options.tls);
  await listen(app, { host: "127.0.0.1", port: 0 }, "peers");
  const { port } = app.server.address() as { port: number };
  const url = `http${options.tls === undefined ? "" : "s"}://127.0.0.1:${port}`;
  const peers = createHttpPeers({
    header,
    clock: steadyClock,
    meter: noMeter,
    wan: null,
    connect: createConnectPeer(live(null)),
    ...options.peers,
    secrets: liveSecrets(options.peers?.secrets),
  });
  peers.setAddresses(new Map([[two, url]]));
  t.after(async () => {
    await peers.close();
    await app.close();
  });
  return { app, peers, url, port, envelopes };
}

export type Pair = Awaited<ReturnType<typeof pair>>;

/** How many requests of HTTP the server gets meanwhile, beside its streams. */
export async function postsDuring(
  { app }: Pick<Pair, "app">,
  work: () => Promise<unknown>,
): Promise<number> {
  let posts = 0;
  const count = () => void posts++;
  app.server.on("request", count);
  await work();
  app.server.off("request", count);
  return posts;
}

export async function untilStreamed({ app, peers }: Pick<Pair, "app" | "peers">): Promise<void> {
  await until(
    "a message goes on the stream",
    async () =>
      (await postsDuring({ app }, () => peers.request(two, small, { timeoutMs: 5_000 }))) === 0,
  );
}
