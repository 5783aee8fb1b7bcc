/** The metrics of real processes: server/process-metrics.ts connects each gauge to its source. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { describe, test } from "node:test";
import { type Api, apiAt } from "../../support/api.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

const scrape = async (api: Api) => (await api.request("GET", "/metrics")).text;
const untilShown = (api: Api, line: RegExp) =>
  eventually(`/metrics has ${line}`, hangTimeoutMs, async () => line.test(await scrape(api)));

describe("metrics", () => {
  test("a server names itself and its peers, and reports its store, its worker and the failures tolerated", async () => {
    for (const line of [
      /^epoxy_info\{cluster="[\w.-]+",datacenter="dc-1",role="server",version="\d.*"\} 1$/m,
      /^epoxy_peer_info\{peer="2",peer_name="dc-2"\} 1$/m,
      /^epoxy_store_used_bytes [1-9]\d+$/m,
      /^epoxy_store_content_bytes\{content="overhead"\} [1-9]\d+$/m,
      /^epoxy_log_retained_bytes \d/m,
      /^epoxy_workers [1-9]$/m,
      /^epoxy_failures_tolerated 1$/m,
    ])
      await untilShown(cluster.api(1), line);
  });

  test("a worker names itself, and has no gauge of a server", async () => {
    const worker = apiAt(`http://127.0.0.1:${cluster.port + 19}`);
    await untilShown(worker, /^epoxy_info\{.*datacenter="dc-1",role="worker"/m);
    assert.doesNotMatch(await scrape(worker), /^epoxy_(leases|watchers|keys|workers) /m);
  });

  test("an open watch stream is counted", async () => {
    const server = cluster.api(1);
    await untilShown(server, /^epoxy_watchers 0$/m);
    const request = get(`${server.url}/v1/watch`, (response) =>
      response.resume().on("error", () => {}),
    );
    try {
      await once(request, "response");
      await untilShown(server, /^epoxy_watchers 1$/m);
      await untilShown(server, /^epoxy_token_watchers\{token="no token"\} 1$/m);
    } finally {
      request.destroy();
    }
    await untilShown(server, /^epoxy_watchers 0$/m);
  });
});
