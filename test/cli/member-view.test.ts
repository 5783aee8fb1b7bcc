/**
 * Commands that get several addresses, of which the first leads to a datacenter that lost its data.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runCli, startStub } from "./api-stub.ts";

test("status and members show the view of a member, and not that of an empty datacenter", async (t) => {
  const outside = {
    clusterId: null,
    name: null,
    epoch: 0,
    coordinator: null,
    replica: { id: null, status: "joining" },
    replicas: [],
    reconfiguration: null,
  };
  const replicas: object[] = [];
  const inside = {
    clusterId: "c",
    name: "c",
    epoch: 1,
    coordinator: 1,
    replica: { id: 1, status: "active" },
    replicas,
    reconfiguration: null,
  };
  const empty = await startStub(() => ({ status: 200, body: outside }));
  const down = await startStub(() => "reset");
  const member = await startStub(({ url }) => ({
    status: 200,
    body: url === "/readyz" ? { ready: true } : inside,
  }));
  for (const stub of [empty, down, member]) t.after(() => stub.close());
  replicas.push({
    id: 1,
    name: "paris",
    status: "active",
    peerUrl: "http://127.0.0.1:1",
    apiUrl: member.url,
  });

  const clusterIdOf = async (command: string, ...urls: string[]) => {
    const { stdout, stderr } = await runCli([
      command,
      "--json",
      ...urls.flatMap((url) => ["--api", url]),
    ]);
    assert.notEqual(stdout, "", stderr);
    return JSON.parse(stdout).clusterId;
  };
  for (const command of ["status", "members"]) {
    assert.equal(await clusterIdOf(command, empty.url, down.url, member.url), "c");
    assert.equal(await clusterIdOf(command, empty.url, down.url), null);
  }
  const { stderr } = await runCli([
    "members",
    "remove",
    "lima",
    "--api",
    empty.url,
    "--api",
    member.url,
  ]);
  assert.match(stderr, /there is no datacenter "lima"; there are 1 \(paris, active\)/);
});
