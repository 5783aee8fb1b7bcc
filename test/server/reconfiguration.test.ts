/**
 * Every datacenter shows a change of members: from its own Temporal, or else from the coordinator's
 * datacenter.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Members, ReplicaId } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { type AppDeps, buildApp } from "../../server/app.ts";
import { fakeApp, fakeDeps, fakeReplica, fakeReport, listenForPeers } from "./fake-replica.ts";

type View = NonNullable<Awaited<ReturnType<AppDeps["reconfiguration"]>>>;
const learning: View = {
  generation: 7,
  phase: "learning",
  since: 5,
  detail: "copying",
  steps: [],
  workflowUrl: null,
  replicas: [],
};
const tokens = [
  { scope: "read" as const, token: new Secret("reader") },
  { scope: "admin" as const, token: new Secret("admin") },
];
const nowhere = "http://127.0.0.1:9";

/** Datacenter `self`, which takes the one at `coordinatorUrl` for the coordinator's. */
function datacenter(
  t: TestContext,
  self: number,
  coordinator: { id: number; url: string },
  reconfiguration: AppDeps["reconfiguration"],
) {
  const member = (id: number, peerUrl: string) => ({
    id,
    name: `dc-${id}`,
    peerUrl,
    apiUrl: nowhere,
    leaving: false,
  });
  const others = [1, 2].filter((id) => id !== coordinator.id).map((id) => member(id, nowhere));
  const members = {
    ...fakeReport().members,
    coordinator: coordinator.id,
    members: [...others, member(coordinator.id, coordinator.url)],
  };
  const report = () =>
    fakeReport({ self: self as ReplicaId, members: members as unknown as Members });
  const deps = fakeDeps({ tokens, reconfiguration, replica: fakeReplica({ report }) });
  const app = buildApp(deps);
  t.after(() => app.close());
  return { app, deps };
}

async function listening(
  t: TestContext,
  ...given: Parameters<typeof datacenter> extends [TestContext, ...infer Rest] ? Rest : never
) {
  return listenForPeers(t, datacenter(t, ...given).deps);
}

const nothing = async () => null;
const seen = async (app: ReturnType<typeof datacenter>["app"]) =>
  (await app.inject({ url: "/v1/cluster", headers: { authorization: "Bearer reader" } })).json()
    .reconfiguration;
const shown = {
  generation: 7,
  phase: "learning",
  since: 5,
  detail: "copying",
  steps: [],
  workflowUrl: null,
};

test("a datacenter with a Temporal of its own queries the coordinator's", async (t) => {
  const url = await listening(t, 2, { id: 2, url: nowhere }, async () => learning);
  const { app } = datacenter(t, 1, { id: 2, url }, nothing);
  assert.deepEqual(await seen(app), shown);
});

test("the coordinator's response arrives although the local Temporal hangs", async (t) => {
  const url = await listening(t, 2, { id: 2, url: nowhere }, async () => learning);
  const { app } = datacenter(t, 1, { id: 2, url }, () => new Promise(() => {}));
  assert.deepEqual(await seen(app), shown);
});

test("a shared Temporal responds without the other datacenter", async (t) => {
  const { app } = datacenter(t, 1, { id: 2, url: nowhere }, async () => learning);
  assert.deepEqual(await seen(app), shown);
});

test("the state is unknown if two datacenters name each other as coordinator, or the coordinator is unreachable", async (t) => {
  const url = await listening(t, 2, { id: 1, url: nowhere }, nothing);
  assert.equal(await seen(datacenter(t, 1, { id: 2, url }, nothing).app), null);
  assert.equal(
    await seen(
      datacenter(t, 1, { id: 2, url: nowhere }, () => Promise.reject(new Error("down"))).app,
    ),
    null,
  );
  assert.equal(
    await seen(datacenter(t, 1, { id: 2, url: nowhere }, () => new Promise(() => {})).app),
    null,
  );
});

test("a removed datacenter does not list itself, though it has not learned how its removal ended", async (t) => {
  const { app } = fakeApp({
    replica: fakeReplica({ report: () => fakeReport({ status: "removed", self: 4 as ReplicaId }) }),
  });
  t.after(() => app.close());
  const { replica, replicas } = (await app.inject({ url: "/v1/cluster" })).json();
  assert.deepEqual(replica, { id: 4, status: "removed" });
  assert.deepEqual(
    replicas.map(({ id }: { id: number }) => id),
    [1, 2, 3, 5],
  );
});
