/** `epoxy dev --consul` on a real cluster. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Agent, fetch } from "undici";
import type { Outcome } from "../../cli/dev/operation-types.ts";
import { portIsTaken } from "../../cli/dev/processes.ts";
import type { ClusterView } from "../../cli/dev/view.ts";
import { runCli } from "../cli/api-stub.ts";
import { freeBase } from "../support/cluster.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";
import { until } from "../support/wait.ts";

test("each datacenter has a gateway, which is added, stopped and restarted with it, and fails over", async (t) => {
  const port = await freeBase();
  const data = temporaryFolder(t);
  const ofAnotherCluster = {
    EPOXY_TOKEN_FILE: join(data, "absent"),
    EPOXY_CERT_FILE: join(data, "absent"),
  };
  const dev = runDev(
    t,
    port,
    ["--consul", "--datacenters", "2", "--tls", "--wan", "CA,OR", "--data", data, "--json"],
    ofAnotherCluster,
  );
  await dev.untilPrinted(/\n/);
  const view = JSON.parse(dev.output.stdout) as ClusterView;
  const dispatcher = new Agent({ connect: { ca: readFileSync(view.ca as string) } });
  t.after(() => dispatcher.destroy());
  const portOf = (number: number) => port + 10 * number + 5;
  const urlOf = (number: number) => `https://127.0.0.1:${portOf(number)}`;
  const send = async (number: number, init = {}) =>
    (await fetch(`${urlOf(number)}/v1/kv/greeting?raw`, { dispatcher, ...init })).text();
  const control = async (...words: string[]) => {
    const { code, stdout, stderr } = await runCli(["dev", ...words, "--port", `${port}`, "--json"]);
    assert.equal(code, 0, stderr);
    return (JSON.parse(stdout) as Outcome).datacenter;
  };

  assert.equal((await send(1, { method: "PUT", body: "hello" })).trim(), "true");
  assert.equal(await send(2), "hello");
  const added = await control("add");
  assert.deepEqual(
    [...view.datacenters, added].map(({ consul }) => consul),
    [1, 2, 3].map(urlOf),
  );
  assert.equal(await send(3), "hello");

  await control("stop", "dc-2");
  assert.equal(await portIsTaken(portOf(2)), false);
  const { pids } = await control("start", "dc-2");
  assert.equal(await send(2), "hello");
  process.kill(pids.consul as number, "SIGKILL");
  await dev.untilPrinted(/"restarted","datacenter":2,"process":"consul"/);
  await until("the gateway listens again", () => portIsTaken(portOf(2)));

  const server = added.pids.server[0] as number;
  process.kill(server, "SIGSTOP");
  await until("the gateway has failed over", async () => (await send(3)) === "hello").finally(() =>
    process.kill(server, "SIGCONT"),
  );

  dev.child.kill("SIGINT");
  assert.equal(await dev.exited, 0);
  for (const number of [1, 2, 3]) assert.equal(await portIsTaken(portOf(number)), false);
  assert.doesNotMatch(readFileSync(join(data, "dev.json"), "utf8"), /consul/);
});
