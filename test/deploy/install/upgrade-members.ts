/** A membership change that one build begins, and that the next one must finish. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { findTemporal } from "../../../scripts/tools.mjs";
import { coordinatorWorkflowId } from "../../../workflows/messages.ts";
import { type Api, bodyOf, longTimeout } from "../../support/api.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { runEpoxy } from "./releases.ts";

/**
 * A server replaces a run that it cannot replay only after three failed attempts, which each
 * starting server's signal resets. Until then, a change is refused without any effect.
 */
export async function untilCoordinatorResponds({ api }: TestCluster): Promise<void> {
  const ms = await eventually("the coordinator responds", hangTimeoutMs, async () => {
    const { replicas } = bodyOf(await api(2).request("GET", "/v1/cluster"), 200);
    // The members stay as they are, but unlike a query this needs a workflow task.
    const { status } = await api(2).request("PATCH", `/v1/cluster/replicas/${replicas[0].id}`, {
      body: JSON.stringify({ apiUrl: replicas[0].apiUrl }),
      headers: { "content-type": "application/json" },
    });
    return status < 300;
  });
  console.log(`the coordinator accepts changes after ${Math.round(ms / 1_000)} s`);
}

/**
 * Requests the addition of a voter that does not run yet, so the change has to wait.
 *
 * @param program the `epoxy.mjs` of the build that will run the cluster when the change finishes
 */
export async function beginAddition({ api, port, view }: TestCluster, program: string, id: number) {
  const name = `dc-${id}`;
  const cluster = async () => bodyOf(await api(2).request("GET", "/v1/cluster"), 200);
  const statusOf = async () => (await cluster()).replicas.find((each) => each.id === id)?.status;
  // Only `detail` has the failed step in every release, as "NAME: STAGE (ERROR)".
  const untilWaiting = () =>
    eventually(`the coordinator waits for ${name}`, hangTimeoutMs, async () =>
      new RegExp(`${name}: [^;]*\\(`).test((await cluster()).reconfiguration.detail),
    );
  /** Continue-as-new keeps this id, and a replacement of the run does not. */
  const firstRunId = async () => {
    const { address, namespace } = view.temporal;
    const workflowId = coordinatorWorkflowId((await cluster()).name);
    const words = `workflow describe -o json --address ${address} -n ${namespace} -w ${workflowId}`;
    const options = { timeout: hangTimeoutMs };
    const { stdout } = await promisify(execFile)(findTemporal(), words.split(" "), options);
    return JSON.parse(stdout).workflowExecutionInfo.firstRunId;
  };
  const peerUrl = `http://127.0.0.1:${port + 10 * id + 1}`;
  const requested = await api(2).request("POST", "/v1/cluster/replicas", {
    ...longTimeout,
    body: JSON.stringify({ name, peerUrl, apiUrl: api(id).url }),
    headers: { ...longTimeout.headers, "content-type": "application/json" },
  });
  assert.equal(requested.status, 202, requested.text);
  await untilWaiting();
  const begunIn = await firstRunId();
  assert.ok(begunIn);

  return {
    /** Starts the datacenter, and waits until it votes. */
    async finish(): Promise<void> {
      // `epoxy dev add` repeats the request, which would hide that the coordinator has lost it.
      await untilWaiting();
      assert.equal(await statusOf(), undefined);
      await runEpoxy(program, "dev", "add", "--port", `${port}`);
      await eventually(`${name} votes`, hangTimeoutMs, async () => (await statusOf()) === "active");
    },
    async remove(): Promise<void> {
      await runEpoxy(program, "members", "remove", name, "--wait", "--api", api(2).url);
      await eventually(`${name} is gone`, hangTimeoutMs, async () => !(await statusOf()));
      await runEpoxy(program, "dev", "stop", name, "--port", `${port}`);
    },
    isInSameRun: async (): Promise<boolean> => (await firstRunId()) === begunIn,
  };
}

/** `epoxy verify` compares exactly these members, and finds no difference. */
export async function assertVerified(program: string, { url }: Api, members: readonly number[]) {
  const output = await runEpoxy(program, "verify", "--api", url);
  assert.deepEqual(
    /records checked in (.*): no differences/.exec(output)?.[1].split(", ").sort(),
    members.map((member) => `dc-${member}`),
    output,
  );
}
