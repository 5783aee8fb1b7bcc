/** A membership change that one build begins, and that the next one must finish. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { findTemporal } from "../../../scripts/tools.mjs";
import { coordinatorWorkflowId } from "../../../workflows/messages.ts";
import { bodyOf } from "../../support/api.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";

const run = async (program: string, ...words: string[]) =>
  (await promisify(execFile)(program, words, { timeout: hangTimeoutMs })).stdout;

/**
 * An older server replaces a run that it cannot replay only after three failed attempts, which each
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
 * Requests the addition of a voter that does not run yet, so the change has to wait. The returned
 * function starts that datacenter, and removes it again once it votes.
 *
 * @param program the `epoxy.mjs` of the installed build
 */
export async function beginAddition({ api, port, view }: TestCluster, program: string, id: number) {
  const name = `dc-${id}`;
  const epoxy = (...words: string[]) => run(process.execPath, program, ...words);
  const members = (...words: string[]) => epoxy("members", ...words, "--api", api(2).url);
  const cluster = async () => bodyOf(await api(2).request("GET", "/v1/cluster"), 200);
  const statusOf = async () => (await cluster()).replicas.find((each) => each.id === id)?.status;
  const untilWaiting = () =>
    eventually(`the coordinator waits for ${name}`, hangTimeoutMs, async () =>
      (await cluster()).reconfiguration.steps.some((step) => step.name === name && step.error),
    );
  /** Continue-as-new keeps this id, and a replacement of the run does not. */
  const firstRunId = async () => {
    const { address, namespace } = view.temporal;
    const workflowId = coordinatorWorkflowId((await cluster()).name);
    const words = `workflow describe -o json --address ${address} -n ${namespace} -w ${workflowId}`;
    return JSON.parse(await run(findTemporal(), ...words.split(" "))).workflowExecutionInfo
      .firstRunId;
  };
  const peerUrl = `http://127.0.0.1:${port + 10 * id + 1}`;
  await members("add", name, "--peer-url", peerUrl, "--api-url", api(id).url);
  await untilWaiting();
  const begunIn = await firstRunId();
  assert.ok(begunIn);

  return async ({ isRollback }: { readonly isRollback: boolean }): Promise<void> => {
    // `epoxy dev add` repeats the request, which would hide that the coordinator has lost it.
    await untilWaiting();
    assert.equal(await statusOf(), undefined);
    await epoxy("dev", "add", "--port", `${port}`);
    await eventually(`${name} votes`, hangTimeoutMs, async () => (await statusOf()) === "active");
    await members("remove", name, "--wait");
    await eventually(`${name} is gone`, hangTimeoutMs, async () => !(await statusOf()));
    await epoxy("dev", "stop", name, "--port", `${port}`);
    const isReplaced = (await firstRunId()) !== begunIn;
    assert.ok(isRollback || !isReplaced, "the coordinator's run did not survive the upgrade");
    console.log(`${name} has joined and left, in ${isReplaced ? "a new" : "the same"} run`);
  };
}
