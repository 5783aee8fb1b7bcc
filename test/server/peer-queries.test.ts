/** The queries between servers, in both versions. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceId } from "../../protocol/ids.ts";
import { live } from "../../server/access/live.ts";
import { createOthers } from "../../server/console/others.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { pathProxy } from "../support/path-proxy.ts";
import { peerSecret, servedCluster } from "../support/served-cluster.ts";
import { steadyClock } from "../support/steady-clock.ts";

const V2 = "/v2/epoxy/message";
const QUESTION = "/epoxy/question";

/** Datacenter 2 queries datacenter 1, through a proxy that passes on one path. */
async function querying(t, path: string, sender = {}) {
  const { cluster, places } = await servedCluster(t);
  const allowed = [path];
  const { url, paths } = await pathProxy(t, places[0].peerUrl, allowed);
  const others = createOthers({
    clock: steadyClock,
    replica: { header: (to) => ({ ...cluster.replica(2).header(to), ...sender }) },
    peerSecrets: live([peerSecret]),
    connectPeer: createConnectPeer(live(null)),
  });
  t.after(others.close);
  const place = { id: 1, peerUrl: url, apiUrl: places[0].apiUrl };
  others.keepOnly([place]);
  return { cluster, others, place, allowed, paths };
}

for (const path of [V2, QUESTION])
  describe(`at ${path}`, () => {
    test("a member gets the server's own view", async (t) => {
      const { others, place } = await querying(t, path);
      assert.deepEqual([(await others.viewNow(place)).id, (await others.viewAt(place)).id], [1, 1]);
    });

    test("a member gets the copy of a key", async (t) => {
      const { cluster, others, place } = await querying(t, path);
      await cluster.propose(1, { kind: "set", key: "k\xff", value: Buffer.alloc(600, 0xfe) });
      const { version, preview, valueBytes } = await others.keyAt(place, "k\xff");
      assert.deepEqual([version, [...preview], valueBytes], [1, Array(512).fill(0xfe), 600]);
    });

    test("a member gets an instance", async (t) => {
      const { cluster, others, place } = await querying(t, path);
      const { instance } = await cluster.propose(1, { kind: "delete", key: "k" });
      assert.equal((await others.instanceAt(place, instance)).status, "executed");
    });

    test("an instance that is not in the log is not found", async (t) => {
      const { others, place } = await querying(t, path);
      await assert.rejects(others.instanceAt(place, instanceId(1, 999)), { code: "notFound" });
    });

    test("a stranger is refused the views", async (t) => {
      const { others, place } = await querying(t, path, { from: 9 });
      for (const query of [
        () => others.viewNow(place),
        () => others.keyAt(place, "k"),
        () => others.instanceAt(place, instanceId(1, 1)),
      ])
        await assert.rejects(query, { code: "forbidden", message: /does not know replica 9/ });
    });

    test("a stranger gets the settings", async (t) => {
      const { others, place } = await querying(t, path, { from: 0, clusterId: "" });
      const { name, state, id, members } = await others.candidateAt(place.peerUrl);
      assert.deepEqual([name, state, id, members.length], ["dc-1", "member", 1, 3]);
    });

    test("a step of init gets the existing cluster", async (t) => {
      const { cluster, others, place } = await querying(t, path, { from: 0, clusterId: "" });
      const { clusterId, created, restoredFrom } = await others.initAt(place.peerUrl, {
        kind: "init",
        step: "check",
        datacenters: [{ name: "dc-1", peerUrl: place.peerUrl }],
        single: true,
        purgeTombstones: true,
      });
      assert.deepEqual(
        [clusterId, created, restoredFrom],
        [cluster.replica(1).report().clusterId, false, null],
      );
    });
  });

test("a server that was queried in version 1 is queried in version 2 as soon as it takes that", async (t) => {
  const { others, place, allowed, paths } = await querying(t, QUESTION);
  await others.viewNow(place);
  allowed.push(V2);
  await others.viewNow(place);
  assert.deepEqual(paths, [V2, QUESTION, V2]);
});

test("a query that shares its message is refused", async (t) => {
  const { cluster } = await servedCluster(t);
  const requests = [{ kind: "candidate" }, { kind: "healthCheck" }] as const;
  const { replies } = await cluster
    .replica(1)
    .handle({ header: cluster.replica(2).header(1), requests });
  assert.deepEqual(
    replies.map(({ kind, code }) => code ?? kind),
    ["badRequest", "healthOk"],
  );
});
