/**
 * One datacenter is refused under a wrong name and address, joins, and is removed, in this order.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Connection, Client as TemporalClient } from "@temporalio/client";
import { createClient } from "../../epoxy-client/src/client.ts";
import { runCli } from "../cli/api-stub.ts";
import { noBrowser } from "../support/browser.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { openConsole } from "../support/console-page.ts";
import { startDatacenter, type TestDatacenter } from "../support/datacenter.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

const REMOVED =
  "This datacenter was removed, so its keys and leases are out of date. Stop it, and open the console of a member.";

const name = "kyoto.asia_northeast2.production.secondary_datacenter.zone_b.01";
const COORDINATOR = "epoxy/default/coordinator";

describe("a datacenter's way through the members", { skip: noBrowser }, () => {
  let cluster: TestCluster;
  let kyoto: TestDatacenter;
  let client: ReturnType<typeof createClient>;
  before(async () => {
    cluster = await startCluster({ noRestart: true, datacenters: 1 });
    kyoto = await startDatacenter(cluster, name);
    client = createClient({ endpoints: [cluster.api(1).url] });
  });
  after(async () => {
    await client?.close();
    await kyoto?.end();
    await cluster?.end();
  });

  const open = (t, hash = "#/datacenters") => openConsole(t, cluster.api(1).url, hash);
  const epoxy = (...args: string[]) => runCli([...args, "--api", cluster.api(1).url]);
  const names = async () => (await client.cluster()).replicas.map((each) => each.name);
  async function check(t, fields: Record<string, string>) {
    const shown = await open(t, "#/datacenters?action=add");
    const all = { Name: name, "Peer address": kyoto.peerUrl, ...fields };
    for (const [label, text] of Object.entries(all)) await shown.fill(label, text);
    await shown.press("Check");
    return shown;
  }

  test("the dialog refuses the peer address as the API address", async (t) => {
    const shown = await check(t, { "API address (optional)": kyoto.peerUrl });
    await shown.sees("is the peer address", "dialog");
    await shown.checkLooks("members-wrong-api");
    assert.equal(await shown.page.$eval("dialog .primary", (button) => button.disabled), true);
  });

  test("the dialog explains an API address that is no URL", async (t) => {
    const shown = await check(t, { "API address (optional)": "kyoto:7110" });
    await shown.sees("API address must be a URL like", "dialog");
  });

  test("the dialog explains https on a plain port", async (t) => {
    const shown = await check(t, { "Peer address": kyoto.peerUrl.replace("http", "https") });
    await shown.sees("does not use TLS", "dialog");
  });

  test("the API explains an address that is no URL", async () => {
    await assert.rejects(
      client.addReplica({ name, peerUrl: kyoto.peerUrl, apiUrl: "kyoto:7110" }),
      /body\.apiUrl is not valid\. An address is a URL like/,
    );
  });

  test("a signal with a mistyped name adds no member", async (t) => {
    const { address, namespace } = cluster.view.temporal;
    const connection = await Connection.connect({ address });
    t.after(() => connection.close());
    await new TemporalClient({ connection, namespace }).workflow
      .getHandle(COORDINATOR)
      .signal("addReplica", { name: "kyotto", peerUrl: kyoto.peerUrl, apiUrl: kyoto.apiUrl });
    const shown = await open(t);
    await shown.sees("in its settings, not kyotto", ".change-progress");
    await shown.checkLooks("members-wrong-name");
    assert.deepEqual(await names(), ["dc-1"]);
    await epoxy("members", "cancel", "--wait");
  });

  const add = (apiUrl: string, ...flags: string[]) =>
    epoxy("members", "add", name, "--peer-url", kyoto.peerUrl, "--api-url", apiUrl, ...flags);

  test("the command with a wrong API address adds no member", async () => {
    await add(kyoto.peerUrl);
    await eventually("the reason is shown", hangTimeoutMs, async () =>
      (await epoxy("members")).stderr.includes("is the peer address"),
    );
    assert.deepEqual(await names(), ["dc-1"]);
  });

  test("the dialog warns of an API address that it cannot verify", async (t) => {
    const shown = await check(t, { "API address (optional)": "https://balancer.invalid" });
    await shown.sees("as through a load balancer", "dialog");
    await shown.checkLooks("members-other-api");
  });

  test("the repeated command adds it behind a load balancer that the members cannot reach", async () => {
    await add("https://balancer.invalid", "--wait");
    assert.deepEqual(await names(), ["dc-1", name]);
  });

  test("a long name leaves the round trips visible on a phone", async (t) => {
    const shown = await open(t, "#/diagnostics?tab=network");
    await shown.sees("Round trips");
    await shown.checkLooks("members-network");
    await shown.page.setViewport({ width: 375, height: 740 });
    const overflows = (cells) => cells.some((cell) => cell.scrollWidth > cell.clientWidth);
    assert.equal(await shown.page.$$eval(".matrix, .matrix td", overflows), false);
  });

  test("its console says that it was removed, and advises no recovery", async (t) => {
    await epoxy("members", "remove", name, "--wait");
    const shown = await openConsole(t, kyoto.apiUrl);
    for (const screen of ["overview", "datacenters", "diagnostics"]) {
      await shown.page.evaluate(`location.hash = "#/${screen}"`);
      await shown.sees(REMOVED);
      await shown.checkLooks(`members-removed-${screen}`);
      assert.doesNotMatch(
        await shown.page.evaluate("document.body.innerText"),
        /takeover|majority|writes have stopped/,
      );
    }
  });

  test("its console offers no write", async (t) => {
    const shown = await openConsole(t, kyoto.apiUrl);
    await shown.page.evaluate('location.hash = "#/keys"');
    await shown.sees(REMOVED);
    await shown.checkLooks("members-removed-keys");
    assert.doesNotMatch(await shown.page.evaluate("document.body.innerText"), /Import|Create key/);
  });

  test("the link to Temporal stays while the coordinator does not respond", async (t) => {
    cluster.signal("SIGKILL", 1, "worker");
    const shown = await open(t);
    await shown.seesNo("Loading");
    await shown.sees("Membership change");
    await shown.seesNo("No change is in progress");
    await shown.checkLooks("members-no-coordinator");
    const link = shown.find("link", "Open in Temporal").map((element) => element.href);
    assert.ok((await link.wait()).endsWith(encodeURIComponent(COORDINATOR)));
  });
});
