import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { type Goal, waitFor } from "../../cli/wait-for-change.ts";
import { changeStep } from "../support/own-view.ts";

describe("waiting for a membership change", { concurrency: true }, () => {
  const follow = async (
    goal: Goal,
    status: string | null,
    words: readonly (readonly [string, string, string[]?])[],
  ) => {
    let looks = 0;
    const client = {
      cluster: async () => {
        const [phase, detail, names = []] = words[Math.min(looks++, words.length - 1)] ?? ["", ""];
        const replicas = status === null ? [] : [{ id: 4, name: "tokyo", status }];
        const steps = names.map((name) => changeStep(name, phase));
        return { epoch: 2, replicas, reconfiguration: { generation: 3, phase, detail, steps } };
      },
    };
    const said: string[] = [];
    await waitFor(client as never, 3, goal, (text) => said.push(text));
    return { looks, last: said.at(-1) };
  };
  const added = (status: "active" | "learning"): Goal => ({ kind: "added", name: "tokyo", status });

  test("a replica is not reported as added before the epoch in which it votes has begun", async () => {
    const ended = await follow(added("active"), "active", [
      ["draining", "tokyo: ready to vote", ["tokyo"]],
      ["settled", "the cluster is as desired"],
    ]);
    assert.deepEqual(ended, {
      looks: 2,
      last: "epoch 2, settled: the cluster is as desired; tokyo is active",
    });
  });

  test("a learner is not reported as added before its snapshot is complete; another stuck change is not waited for", async () => {
    const ended = await follow(added("learning"), "learning", [
      ["learning", "osaka: health check; tokyo: learning, 9 instances behind", ["osaka", "tokyo"]],
      ["checking", "reading the cluster"],
      ["checking", "osaka: health check", ["osaka"]],
    ]);
    assert.deepEqual(ended, {
      looks: 3,
      last: "epoch 2, checking: osaka: health check; tokyo is learning",
    });
  });

  test("a list of members is not reported as set if the coordinator has dropped the request", async () => {
    const reconfiguration = { generation: 9, phase: "settled", dropped: [{ from: 3, to: 4 }] };
    const client = { cluster: async () => ({ epoch: 2, replicas: [], reconfiguration }) };
    const wait = (generation) =>
      waitFor(client as never, generation, { kind: "settled" }, () => {});
    await assert.rejects(wait(4), /the coordinator has dropped a request/);
    await wait(5);
  });

  test("the last message of a removal does not say that it is in progress", async () => {
    const ended = await follow({ kind: "removed", id: 4 }, null, [
      ["checking", "osaka: health check; tokyo: leaving"],
      ["checking", "osaka: health check"],
    ]);
    assert.deepEqual(ended, { looks: 2, last: "epoch 2, checking: osaka: health check" });
  });
});
