/** Temporal Cloud bills each query, and an open console polls all the time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import { createOthers } from "../../server/console/others.ts";
import type { Overview } from "../../server/console/overview.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { freePort } from "../support/ports.ts";
import { adminToken, peerSecret, servedCluster } from "../support/served-cluster.ts";
import { steadyClock } from "../support/steady-clock.ts";

const headers = { authorization: `Bearer ${adminToken}` };

test("an overview costs at most one query, a settled state is reused for ten seconds, and /v1/cluster is never stale", async (t) => {
  const temporal = { queries: 0, phase: "settled" };
  let nowMs = 0;
  const { cluster, places } = await servedCluster(t, {
    clock: { ...steadyClock, monotonicMs: () => nowMs },
    async reconfiguration() {
      temporal.queries++;
      return {
        generation: 1,
        phase: temporal.phase,
        since: 0,
        detail: "",
        workflowUrl: null,
        replicas: [],
      };
    },
  });
  const get = async <T>(datacenter: 0 | 1, path: string) =>
    (await fetch(`${places[datacenter].apiUrl}${path}`, { headers })).json() as Promise<T>;
  /** Polls once a second. @returns the number of queries */
  const poll = async (datacenter: 0 | 1, times: number) => {
    temporal.queries = 0;
    for (let i = 0; i < times; i++) {
      nowMs += 1_000;
      const { datacenters } = await get<Overview>(datacenter, "/console/overview");
      assert.equal(
        datacenters.find(({ own }) => own?.reconfiguration != null)?.own?.reconfiguration?.phase,
        temporal.phase,
      );
    }
    return temporal.queries;
  };
  assert.equal(await poll(1, 20), 2);
  assert.equal(await poll(0, 19), 2);

  temporal.phase = "learning";
  assert.equal(
    (await get<{ reconfiguration: { phase: string } }>(0, "/v1/cluster")).reconfiguration.phase,
    "learning",
  );
  await cluster.replica(1).changeMembers((members) => ({ ...members, term: 1 }), 30_000);
  assert.equal(await poll(0, 3), 3, "a change of the members ends the cached state at once");
  assert.equal(await poll(1, 3), 3);

  places[0].peerUrl = `http://127.0.0.1:${await freePort()}`;
  assert.equal(
    await poll(1, 3),
    3,
    "without the coordinator's server, a shared Temporal still responds",
  );
});

/** A cluster whose Temporal reports `temporal.phase`, or nothing for null. */
async function withTemporal(t, phase: string | null) {
  const temporal = { queries: 0, phase };
  let nowMs = 0;
  const { replicas, places } = await servedCluster(t, {
    clock: { ...steadyClock, monotonicMs: () => nowMs },
    async reconfiguration() {
      temporal.queries++;
      return (
        temporal.phase && {
          generation: 1,
          phase: temporal.phase,
          since: 0,
          detail: "",
          workflowUrl: null,
          replicas: [],
        }
      );
    },
  });
  /** One poll, a second after the last. @returns the phase that it shows */
  const poll = async (datacenter: number) => {
    nowMs += 1_000;
    const { datacenters } = (await (
      await fetch(`${places[datacenter].apiUrl}/console/overview`, { headers })
    ).json()) as Overview;
    return (
      datacenters.find(({ own }) => own?.reconfiguration != null)?.own?.reconfiguration?.phase ??
      null
    );
  };
  const queriesIn = async (seconds: number, datacenter: number) => {
    temporal.queries = 0;
    for (let i = 0; i < seconds; i++) await poll(datacenter);
    return temporal.queries;
  };
  return { temporal, replicas, places, poll, queriesIn };
}

test("while Temporal or the coordinator is down, polling costs one query in ten seconds", async (t) => {
  const { temporal, places, queriesIn } = await withTemporal(t, null);
  assert.deepEqual([await queriesIn(20, 0), await queriesIn(20, 1)], [2, 2]);
  places[0].peerUrl = `http://127.0.0.1:${await freePort()}`;
  assert.equal(await queriesIn(20, 1), 2);
  temporal.phase = "settled";
  assert.equal(await queriesIn(20, 1), 2);
});

for (const datacenter of [0, 1])
  test(`a change that is submitted through dc-${datacenter + 1} shows there at once, before it alters the members`, async (t) => {
    const { temporal, replicas, places, poll, queriesIn } = await withTemporal(t, "settled");
    assert.equal(await poll(datacenter), "settled");
    const { apiUrl } = places[datacenter];
    replicas[datacenter].coordinatorRequest = async () => ({ generation: 2, id: 0 });
    temporal.phase = "checking";
    assert.equal(
      (await fetch(`${apiUrl}/v1/cluster/replicas/3`, { method: "DELETE", headers })).status,
      202,
    );
    assert.deepEqual([await poll(datacenter), await poll(datacenter)], ["checking", "checking"]);
    temporal.phase = "settled";
    assert.equal(await poll(datacenter), "settled");
    assert.equal(await queriesIn(9, datacenter), 0);
  });

test("a report has the offset of its datacenter's clock, and a slow response is no offset", async (t) => {
  const theirMs = Date.now();
  const { replicas, places } = await servedCluster(t, {
    clock: { ...steadyClock, wallMs: () => theirMs },
  });
  const offsetBetween = async (sentMs: number, receivedMs: number) => {
    const readings = [sentMs];
    const clock = {
      ...steadyClock,
      wallMs: () => theirMs + (readings.shift() ?? receivedMs),
    };
    const others = createOthers({
      clock,
      replica: replicas[0],
      peerSecrets: live([peerSecret]),
      connectPeer: createConnectPeer(live(null)),
    });
    t.after(() => others.close());
    return (await others.viewAt({ id: 2, ...places[1] })).clockAheadMs;
  };
  assert.deepEqual(
    [
      await offsetBetween(-9_000, -8_000),
      await offsetBetween(8_000, 9_000),
      await offsetBetween(-9_000, 9_000),
    ],
    [8_000, -8_000, 0],
  );
});
