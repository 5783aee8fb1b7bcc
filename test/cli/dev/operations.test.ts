/**
 * The decisions of `epoxy dev add`, `stop` and `start`. test/cluster/dev-control.test.ts runs them
 * on real processes.
 */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import type { Datacenter } from "../../../cli/dev/datacenter.ts";
import { layOutDatacenter, peerUrl } from "../../../cli/dev/layout.ts";
import type { Operation } from "../../../cli/dev/operation-types.ts";
import { createOperations } from "../../../cli/dev/operations.ts";
import type { Region } from "../../../cli/dev/wan.ts";
import { startStub } from "../api-stub.ts";

const add = { kind: "add", region: null } as const;
const stop = (name: string) => ({ kind: "stop", name }) as const;
const start = (name: string) => ({ kind: "start", name }) as const;

/** Datacenters without processes. Each has a stub that reports the members. */
async function fakeCluster(t: TestContext, size: number, regions: Region[] | null = null) {
  const all: Datacenter[] = [];
  const members: { id: number; name: string; status: string; peerUrl: string }[] = [];
  const stopped = new Set<number>();
  const calls: string[] = [];
  const faults = { admit: null as Error | null };
  const join = ({ place }: Pick<Datacenter, "place">) =>
    members.push({ id: place.number, name: place.name, status: "active", peerUrl: peerUrl(place) });
  async function create(): Promise<Datacenter> {
    const number = all.length + 1;
    const stub = await startStub(() => {
      const status = members.find(({ id }) => id === number)?.status ?? "joining";
      return {
        status: 200,
        body: { coordinator: 1, replica: { id: number, status }, replicas: members },
      };
    });
    t.after(() => stub.close());
    const base = layOutDatacenter(
      number,
      true,
      { datacenters: size, learners: 0, servers: 1, port: 7_100 },
      "folder",
    );
    const datacenter = {
      place: {
        ...base,
        servers: [{ ...base.servers[0], apiPort: Number(new URL(stub.url).port) }],
      },
      pids: () =>
        stopped.has(number)
          ? { server: [], worker: [], store: null }
          : { server: [1], worker: [2], store: 3 },
      isStopped: () => stopped.has(number),
      stop: async () => void stopped.add(number),
    } as Datacenter;
    all.push(datacenter);
    return datacenter;
  }
  while (all.length < size) join(await create());
  const operations = createOperations({
    datacenters: () => all,
    regions: () => regions,
    startAnother: async () => (await create()).place,
    async admit(place, via) {
      if (faults.admit !== null) throw faults.admit;
      calls.push(`admit ${place.name} via ${via.name}`);
      join({ place });
    },
    async startDatacenter(number, untilReady) {
      calls.push(`start ${number}${untilReady ? " until ready" : ""}`);
      stopped.delete(number);
    },
  });
  return {
    run: (operation: Operation) => operations.run(operation, () => undefined),
    all,
    members,
    calls,
    faults,
  };
}

describe("an operation on a local cluster", () => {
  test("is rejected for an unknown name, and if it is repeated", async (t) => {
    const { run } = await fakeCluster(t, 3);
    await assert.rejects(run(stop("dc-7")), {
      code: "unknownDatacenter",
      message: /"dc-7"; there are dc-1, dc-2, dc-3$/,
    });
    await assert.rejects(run(start("dc-3")), { code: "alreadyRunning" });
    const { datacenter, voters } = await run(stop("3"));
    assert.deepEqual(
      [datacenter.status, voters],
      ["stopped", { total: 3, running: 2, quorum: 2, down: ["dc-3"] }],
    );
    await assert.rejects(run(stop("dc-3")), { code: "alreadyStopped" });
  });

  test("is rejected while another one is in progress", async (t) => {
    const { run } = await fakeCluster(t, 3);
    const first = run(stop("dc-3"));
    await assert.rejects(run(add), { code: "busy", message: /stop dc-3/ });
    await first;
    assert.deepEqual((await run(add)).voters, { total: 4, running: 3, quorum: 3, down: ["dc-3"] });
  });

  test("add needs a quorum and the coordinator, and start waits for readiness only with a quorum", async (t) => {
    const { run, calls, all } = await fakeCluster(t, 3);
    for (const name of ["dc-1", "dc-2", "dc-3"]) await run(stop(name));
    await assert.rejects(run(add), { code: "noQuorum", startFirst: ["dc-1", "dc-2"] });
    for (const name of ["dc-2", "dc-3"]) await run(start(name));
    await assert.rejects(run(add), { code: "coordinatorDown", startFirst: ["dc-1"] });
    assert.deepEqual([calls, all.length], [["start 2", "start 3 until ready"], 3]);
  });

  test("does not count a datacenter that was removed from the cluster", async (t) => {
    const { run, members } = await fakeCluster(t, 3);
    members.pop();
    assert.deepEqual((await run(stop("dc-3"))).voters, {
      total: 2,
      running: 2,
      quorum: 2,
      down: [],
    });
  });

  test("add finishes an interrupted add before it starts another datacenter", async (t) => {
    const { run, calls, faults } = await fakeCluster(t, 1);
    faults.admit = new Error("not ready in time");
    await assert.rejects(run(add), faults.admit);
    faults.admit = null;
    await run(add);
    await run(add);
    assert.deepEqual(calls, ["admit dc-2 via dc-1", "admit dc-3 via dc-1"]);
  });

  test("add is rejected for a bad region, a name in use, and a tenth voter", async (t) => {
    const [plain, wan, full] = await Promise.all([
      fakeCluster(t, 1),
      fakeCluster(t, 1, ["CA"]),
      fakeCluster(t, 9),
    ]);
    await assert.rejects(plain.run({ kind: "add", region: "JP" }), {
      code: "badRequest",
      message: /--wan/,
    });
    await assert.rejects(wan.run({ kind: "add", region: "moon" }), {
      code: "badRequest",
      message: /no region MOON/,
    });
    plain.members.push({ id: 2, name: "dc-2", status: "learning", peerUrl: "http://127.0.0.1:9" });
    await assert.rejects(plain.run(add), { code: "nameTaken" });
    await assert.rejects(full.run(add), { code: "tooManyVoters" });
    assert.deepEqual([plain.all.length, wan.all.length, full.all.length], [1, 1, 9]);
  });
});
