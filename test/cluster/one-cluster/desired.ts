/**
 * The desired set in the config file of the coordinator's datacenter: taken on SIGHUP, as soon as
 * Temporal is there.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { bodyOf } from "../../support/api.ts";
import { startDatacenter, type TestDatacenter } from "../../support/datacenter.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

describe("the desired set in a config file", () => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-desired-"));
  const file = join(folder, "epoxy.json");
  // Another cluster, in the Temporal of the one that is there.
  let paris: TestDatacenter;
  let tokyo: TestDatacenter;
  before(async () => {
    writeFileSync(file, "{}");
    process.env["EPOXY_CLUSTER"] = "desired";
    paris = await startDatacenter(cluster, "paris", {
      serverArgs: ["--bootstrap", "--config", file],
    });
    tokyo = await startDatacenter(cluster, "tokyo", { serverArgs: ["--config", file] });
    delete process.env["EPOXY_CLUSTER"];
    await eventually("paris is ready", hangTimeoutMs, () => paris.api.isReady());
  });
  after(async () => {
    await tokyo?.end();
    await paris?.end();
    rmSync(folder, { recursive: true, force: true });
  });
  const desire = (...datacenters: TestDatacenter[]) =>
    writeFileSync(
      file,
      JSON.stringify({
        replicas: datacenters.map(({ name, peerUrl, apiUrl }) => ({ name, peerUrl, apiUrl })),
      }),
    );
  const voters = async () =>
    bodyOf<{ replicas: readonly { name: string; status: string }[] }>(
      await paris.api.request("GET", "/v1/cluster"),
      200,
    )
      .replicas.filter(({ status }) => status === "active")
      .map(({ name }) => name)
      .join();

  test("a datacenter in the coordinator's file becomes a voter, and other datacenters' files are ignored", async () => {
    desire(tokyo);
    tokyo.signal("SIGHUP", "server");
    desire(paris, tokyo);
    paris.signal("SIGHUP", "server");
    await eventually("both vote", hangTimeoutMs, async () => (await voters()) === "paris,tokyo");
    assert.doesNotMatch(tokyo.log(), /are desired now|not taken/);
  });

  test("an invalid file changes nothing, and its error is logged", async () => {
    writeFileSync(file, '{"replicas":[{"name":"paris"}]}');
    paris.signal("SIGHUP", "server");
    await eventually("it is reported", hangTimeoutMs, () =>
      /peerUrl.*were not taken/.test(paris.log()),
    );
    assert.equal(await voters(), "paris,tokyo");
  });

  test("a datacenter that is deleted from the file is removed, even if Temporal is down at first", async () => {
    desire(paris);
    const pid = cluster.view.temporal.pid as number;
    const before = paris.log().length;
    process.kill(pid, "SIGSTOP");
    try {
      paris.signal("SIGHUP", "server");
      await eventually("an attempt failed", hangTimeoutMs, () =>
        /were not taken/.test(paris.log().slice(before)),
      );
      assert.equal(await voters(), "paris,tokyo");
    } finally {
      process.kill(pid, "SIGCONT");
    }
    await eventually(
      "paris alone votes",
      hangTimeoutMs,
      async () => (await voters()) === "paris",
    ).catch(async (error) => {
      const { text } = await paris.api.request("GET", "/v1/cluster");
      assert.fail(`${error.message}\n${text}\n${paris.log().slice(before)}`);
    });
  });
});
