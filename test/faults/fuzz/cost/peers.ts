/**
 * A target for each kind of peer message, from the examples that the wire format's tests have for
 * every kind.
 */
import { Contradiction } from "../../../../protocol/assert.ts";
import { fixedLimits } from "../../../../protocol/limits.ts";
import type { PeerRequest, RequestHeader } from "../../../../protocol/messages.ts";
import { isQuery } from "../../../../protocol/messages.ts";
import type { ReplicaId } from "../../../../protocol/types.ts";
import { decodeReply, encodeRequest, LATEST_VERSION } from "../../../../protocol/wire/versioned.ts";
import { PEER_CONTENT_TYPE, peerPath } from "../../../../server/peers/paths.ts";
import { buildPeerApp } from "../../../../server/peers/port.ts";
import { fakePeerDeps } from "../../../server/fake-replica.ts";
import { virtualClock } from "../../../support/virtual-clock.ts";
import { createMemoryCluster, type MemoryCluster } from "../../../support/virtual-cluster.ts";
import {
  leaseRequest,
  listedRequest,
  purgeRequest,
  releaseRequest,
  requestExamples,
  withinRequest,
} from "../../../support/wire-examples.ts";
import { addStoreLatency, type Ending, LARGE_KEY, restoreKeys } from "./datacenter.ts";
import type { Outcome, Target } from "./search.ts";
import { isRecord, mapFields } from "./shapes.ts";

export async function peerTargets(t: Ending): Promise<Target[]> {
  let cluster = await start();
  /**
   * A message that is stored leaves instances to recover and to fetch, whose cost would count for
   * the next one.
   */
  let isChanged = false;
  const app = buildPeerApp(
    fakePeerDeps((envelope) => cluster.replica(1).handle(envelope), { clock: virtualClock }),
  );
  t.after(() => Promise.all([app.close(), stop(cluster)]));

  async function send(payload: Buffer): Promise<Outcome> {
    const { store, fatal } = cluster.process(1);
    const counter = store.counter();
    const headers = { "content-type": PEER_CONTENT_TYPE };
    const { statusCode, rawPayload } = await app.inject({
      method: "POST",
      url: peerPath(LATEST_VERSION),
      headers,
      payload,
    });
    isChanged = store.counter() !== counter;
    // These replicas have no Temporal to pass a request on to.
    const isBroken = fatal
      .splice(0)
      .some(
        (error) => !(error instanceof Contradiction) && !String(error).includes("no coordinator"),
      );
    // A large reply is not decoded, since that would add to the cost.
    const replies =
      statusCode === 200 && rawPayload.length < 2 ** 16
        ? decodeReply(LATEST_VERSION, rawPayload, []).replies
        : [];
    const isRefused =
      statusCode !== 200 || (replies.length === 1 && replies[0]?.kind === "refused");
    return {
      outputBytes: rawPayload.length,
      kind: isBroken || statusCode === 500 ? "crashed" : isRefused ? "refused" : "served",
    };
  }

  const examples = [
    ...Object.values(requestExamples),
    leaseRequest,
    listedRequest,
    withinRequest,
    purgeRequest,
    releaseRequest,
  ];
  // The cost of a query is that of its route.
  const requests = Object.values(requestExamples).filter((request) => !isQuery(request));
  return requests.map(({ kind }) => ({
    name: `peer ${kind}`,
    seeds: examples
      .filter((example) => example.kind === kind)
      .map((example) => ["key" in example ? { ...example, key: LARGE_KEY } : example]),
    encodingOf: (path) =>
      path.at(-1) === "kind" ? "fixed" : path.length === 2 ? "text" : "binary",
    async prepare(requests) {
      if (isChanged) cluster = await stop(cluster).then(start);
      else await restoreKeys(cluster);
      isChanged = false;
      const payload = encode(cluster.replica(2).header(1 as ReplicaId), requests as PeerRequest[]);
      return payload === null ? null : { inputBytes: payload.length, run: () => send(payload) };
    },
  }));
}

async function start(): Promise<MemoryCluster> {
  const cluster = await createMemoryCluster({ datacenters: 2 });
  await cluster.form(2);
  addStoreLatency(cluster);
  return cluster;
}

/** The commits in the inputs may contradict what the replicas decide afterwards. */
async function stop(cluster: MemoryCluster): Promise<void> {
  for (const datacenter of [1, 2]) cluster.process(datacenter).fatal.splice(0);
  await cluster.stop();
}

/** Moves the requests into the cluster's epoch. Null if no message can have them. */
function encode(header: RequestHeader, requests: readonly PeerRequest[]): Buffer | null {
  const inEpoch = (value: unknown): unknown =>
    isRecord(value)
      ? mapFields(value, (field, name) => (name === "epoch" ? header.epoch : inEpoch(field)))
      : value;
  try {
    const bytes = encodeRequest(LATEST_VERSION, {
      header,
      requests: requests.map(inEpoch) as PeerRequest[],
    });
    return bytes.length > fixedLimits.peerMessageBytesMax ? null : Buffer.from(bytes);
  } catch {
    return null;
  }
}
