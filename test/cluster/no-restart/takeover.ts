/**
 * The coordinator's datacenter is lost for good. Another one takes over with one command, and no
 * requested change is lost.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { launcher } from "../../../cli/package-root.ts";
import { type Api, bodyOf } from "../../support/api.ts";
import { startDatacenter, type TestDatacenter } from "../../support/datacenter.ts";
import { eventually, hangTimeoutMs, scaled } from "../../support/wait.ts";
import { startWriting } from "../../support/writing.ts";
import { cluster, second } from "./cluster.ts";

type ClusterBody = {
  readonly coordinator: number;
  readonly replicas: readonly { readonly id: number; readonly status: string }[];
  readonly reconfiguration: { readonly phase: string; readonly detail: string } | null;
};
const json = { "content-type": "application/json" };

/** Votes in place of datacenter 1 from here on. */
export let fourth: TestDatacenter;
after(async () => {
  fourth?.signal("SIGCONT");
  await fourth?.end();
});
const view = async (api: Api) => bodyOf<ClusterBody>(await api.request("GET", "/v1/cluster"), 200);
const votersAre = async (api: Api, voters: string) => {
  const { replicas } = await view(api);
  return (
    replicas.every(({ status }) => status === "active") &&
    replicas.map(({ id }) => id).join() === voters
  );
};

test("a takeover from a lost coordinator completes a pending join", {
  timeout: scaled(240_000),
}, async (t) => {
  fourth = await startDatacenter(cluster, "dc-4");
  const { api, peerUrl, apiUrl } = fourth;
  fourth.signal("SIGSTOP");
  const body = JSON.stringify({ name: "dc-4", peerUrl, apiUrl });
  bodyOf(await second(2).request("POST", "/v1/cluster/replicas", { body, headers: json }), 202);
  await eventually("it is said to be unreachable", hangTimeoutMs, async () =>
    /dc-4.*unreachable/.test((await view(second(2))).reconfiguration?.detail ?? ""),
  );
  const writing = startWriting([second(2), second(3)], "taken-over");

  cluster.signal("SIGKILL", 1);
  const { stdout } = await promisify(execFile)(process.execPath, [
    launcher,
    "members",
    "takeover",
    "--api",
    second(2).url,
  ]);
  assert.match(stdout, /coordinator moves/);
  await eventually(
    "the other one knows",
    hangTimeoutMs,
    async () => (await view(second(3))).coordinator === 2,
  );

  const startMs = performance.now();
  fourth.signal("SIGCONT");
  for (const each of [second(2), second(3), api])
    await eventually("the one that waited votes", hangTimeoutMs, () => votersAre(each, "1,2,3,4"));
  t.diagnostic(`votes ${Math.round(performance.now() - startMs)} ms after it could be reached`);
  bodyOf(await second(3).request("DELETE", "/v1/cluster/replicas/1"), 202);
  for (const each of [second(2), second(3), api])
    await eventually("the lost one is no member", hangTimeoutMs, () => votersAre(each, "2,3,4"));
  const written = await writing.stop();
  assert.ok(written.length > 0);
  for (const key of written) assert.equal(await api.value(key, "local"), "x", key);
});
