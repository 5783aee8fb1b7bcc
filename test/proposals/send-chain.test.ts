/** RECONFIGURE 3: a replica joins a cluster whose chain does not fit into one message. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sha256 } from "../../proposals/core/hash.ts";
import { makeLink } from "../../protocol/chain.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { encodeRequest, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { createMemoryCluster, set, until } from "../support/virtual-cluster.ts";

const LINKS = 300;
const REQUEST = { id: 2, url: "http://site-2.test", learnId: "learn-2", sources: [1] };

/** Its links are large, so that few of them exceed a message. */
async function withLongChain(t) {
  const cluster = await createMemoryCluster({ datacenters: 2 });
  t.after(() => cluster.stop());
  await cluster.begin();
  const links = [...(await cluster.replica(1).chain())];
  const [{ members }] = links;
  const url = "http://gone.test/".padEnd(500, "x");
  const many = Array.from({ length: 32 }, (_, i) => ({
    ...members.members[0],
    id: i + 1,
    name: `dc-${i}`,
    peerUrl: url,
    apiUrl: url,
  }));
  const append = (change) =>
    links.push(makeLink({ ...links[0], previous: links.at(-1), ...change }, sha256));
  while (links.length < LINKS - 1) append({ members: { ...members, nextId: 33, members: many } });
  append({});
  const { store, stop } = cluster.process(1);
  await stop();
  await store.transact((tx) => {
    tx.put({ kind: "chain", id: "", record: { links } });
    tx.put({ kind: "replica", id: "", record: { ...tx.get("replica", ""), epoch: LINKS } });
  });
  await cluster.start(1);
  await until("it serves", () => cluster.replica(1).report().problems.length === 0);
  return cluster;
}

test("a chain that exceeds a message arrives before the transfer starts, also after a lost page", async (t) => {
  const cluster = await withLongChain(t);
  await cluster.propose(1, set("k", "v"));
  const header = cluster.replica(1).header(2);
  const fits = (request) =>
    encodeRequest(LATEST_VERSION, { header, requests: [request] }).length <=
    fixedLimits.peerMessageBytesMax;
  assert.equal(fits({ kind: "updateConfig", links: await cluster.replica(1).chain() }), false);
  const sent = [];
  let losesPages = true;
  cluster.intercept(({ request }) => {
    if (!fits(request)) return "lost";
    if (request.kind === "beginLearning") sent.push(request.sources.length === 0 ? "id" : "start");
    return losesPages && request.kind === "updateConfig" ? "refused" : "deliver";
  });
  await assert.rejects(cluster.join(2), /not known here/);
  losesPages = false;
  await cluster.replica(1).requestLearning(REQUEST);
  assert.equal((await cluster.replica(2).chain()).length, LINKS);
  await cluster.replica(1).requestLearning(REQUEST);
  assert.deepEqual(sent, ["id", "start", "start"]);
  await until("it has learned", () => cluster.replica(2).report().epoch === LINKS);
  assert.equal(await cluster.local(2, "k"), "v");
});
