/** A target for each kind of peer message, from the examples that the wire format's tests have for every kind. */
import { Contradiction } from "../../../protocol/assert.ts";
import { MalformedError } from "../../../protocol/errors.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
import type { PeerRequest } from "../../../protocol/messages.ts";
import type { ReplicaId } from "../../../protocol/types.ts";
import { decodeRequest, encodeReply, encodeRequest, LATEST_VERSION } from "../../../protocol/wire/versioned.ts";
import { createMemoryCluster, type MemoryCluster } from "../../support/virtual-cluster.ts";
import { leaseRequest, listedRequest, purgeRequest, requestExamples, withinRequest } from "../../support/wire-examples.ts";
import { addStoreLatency, type Ending, LARGE_KEY, restoreKeys } from "./datacenter.ts";
import type { Outcome, Target } from "./search.ts";
import { isRecord, mapFields } from "./shapes.ts";

export function peerTargets(t: Ending): Target[] {
  let current: MemoryCluster | null = null;
  const stop = async () => {
    for (const datacenter of current === null ? [] : [1, 2]) current?.process(datacenter).fatal.splice(0);
    await current?.stop();
    current = null;
  };
  t.after(stop);
  /** A message that is stored leaves instances to recover and to fetch, whose cost would count for the next one. */
  let isChanged = false;
  async function cleanCluster(): Promise<MemoryCluster> {
    if (isChanged) await stop();
    isChanged = false;
    if (current !== null) {
      await restoreKeys(current);
      return current;
    }
    const cluster = await createMemoryCluster({ datacenters: 2 });
    await cluster.form(2);
    addStoreLatency(cluster);
    current = cluster;
    return cluster;
  }

  async function handle(cluster: MemoryCluster, bytes: Uint8Array): Promise<Outcome> {
    const { replica, store, fatal } = cluster.process(1);
    const counter = store.counter();
    try {
      const reply = await replica.handle(decodeRequest(LATEST_VERSION, bytes));
      const outputBytes = encodeReply(LATEST_VERSION, reply).length;
      // These replicas have no Temporal to pass a request on to.
      const isBroken = fatal.splice(0).some((error) => !(error instanceof Contradiction) && !String(error).includes("no coordinator"));
      return {
        outputBytes,
        kind: isBroken ? "crashed" : reply.replies.length === 1 && reply.replies[0]?.kind === "refused" ? "refused" : "served",
      };
    } catch (error) {
      return { outputBytes: 0, kind: error instanceof MalformedError ? "refused" : "crashed" };
    } finally {
      isChanged = store.counter() !== counter;
    }
  }

  const examples = [...Object.values(requestExamples), leaseRequest, listedRequest, withinRequest, purgeRequest];
  return Object.keys(requestExamples).map((kind) => ({
    name: `peer ${kind}`,
    seeds: examples.filter((example) => example.kind === kind).map((example) => ["key" in example ? { ...example, key: LARGE_KEY } : example]),
    encodingOf: (path) => (path.at(-1) === "kind" ? "fixed" : path.length === 2 ? "text" : "binary"),
    async prepare(requests) {
      const header = (cluster: MemoryCluster) => cluster.replica(2).header(1 as ReplicaId);
      const encode = (cluster: MemoryCluster) => {
        const { epoch } = header(cluster);
        const inEpoch = (value: unknown): unknown =>
          isRecord(value) ? mapFields(value, (field, name) => (name === "epoch" ? epoch : inEpoch(field))) : value;
        return encodeRequest(LATEST_VERSION, { header: header(cluster), requests: (requests as unknown[]).map(inEpoch) as PeerRequest[] });
      };
      const cluster = await cleanCluster();
      try {
        const bytes = encode(cluster);
        return bytes.length > fixedLimits.peerMessageBytesMax ? null : { inputBytes: bytes.length, run: () => handle(cluster, bytes) };
      } catch {
        // The wire format cannot express it.
        return null;
      }
    },
  }));
}
