/** The commands while no datacenter reaches another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { until } from "../support/wait.ts";
import { runCli } from "./api-stub.ts";

test("without a quorum", async (t) => {
  const { cluster, replicas, places } = await servedCluster(t);
  await cluster.propose(1, set("grant/eve", "allowed"));
  for (const datacenter of [1, 2]) cluster.isolate(datacenter);
  await until("the quorum is lost", () => !replicas[0].report().quorum);
  const list = t.mock.method(replicas[0], "list");
  const epoxy = (...args) =>
    runCli([...args, "--api", places[0].apiUrl], { env: { EPOXY_TOKEN: adminToken } });

  for (const command of ["status", "doctor"])
    await t.test(`${command} reports it`, async () => {
      const { stdout, stderr } = await epoxy(command);
      assert.match(stdout, /dc-3/);
      assert.match(stdout + stderr, /only 1 of 3 voters can be reached/);
    });

  await t.test("doctor checks the token by a read that does not wait for one", () => {
    const modes = list.mock.calls.map((call) => call.arguments[0].read);
    assert.deepEqual([...new Set(modes)], ["local"]);
  });

  for (const flags of [[], ["--count-only"]])
    await t.test(`${["list", ...flags].join(" ")} fails, and prints no stale data`, async () => {
      const { code, stdout } = await epoxy("list", ...flags, "--timeout", "1");
      assert.deepEqual([code, stdout], [4, ""]);
    });

  for (const command of ["get grant/eve", "list", "export"])
    await t.test(`${command} names the flag that allows stale data`, async () => {
      const { stderr } = await epoxy(...command.split(" "), "--timeout", "1");
      assert.match(stderr, /add --read local/);
    });

  await t.test("list --read local works", async () => {
    assert.equal((await epoxy("list", "--keys-only", "--read", "local")).stdout, "grant/eve\n");
  });
});
