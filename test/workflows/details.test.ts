import assert from "node:assert/strict";
import { test } from "node:test";
import { PeerUnreachable } from "../../proposals/ports.ts";
import { coordinatorDetails, detailLine, replicaDetails } from "../../workflows/details.ts";
import type { ReplicaProgress } from "../../workflows/messages.ts";

const unreachable: ReplicaProgress = {
  id: null,
  name: "dc-9",
  stage: "health check",
  since: 0,
  lag: null,
  ratePerSecond: null,
  error: "http://h9:1 is unreachable: a | b",
  errorCode: PeerUnreachable.name,
};
const learning: ReplicaProgress = {
  id: 4,
  name: "dc-4",
  stage: "learning",
  since: 60_000,
  lag: 900,
  ratePerSecond: 90,
  error: null,
};

test("the details name each replica's stage, lag, time left and error, and what to do", () => {
  const now = {
    generation: 3,
    settledGeneration: 2,
    phase: "learning",
    since: 0,
    detail: "x",
    replicas: [unreachable, learning],
  } as const;
  const text = coordinatorDetails(null, now, [{ at: 0, generation: 3, text: "add dc-9" }]);
  assert.match(
    text,
    /\| new dc-9 \| health check \| 1970-01-01 00:00:00 \| - \| - \| http:\/\/h9:1 is unreachable: a +b \|/,
  );
  assert.match(text, /\| 4 dc-4 \| learning \| 1970-01-01 00:01:00 \| 900 \| 10 s \| - \|/);
  assert.match(text, /What to do:\n\n- \*\*dc-9\*\*: It does not respond/);
  assert.match(text, /Last changes:\n\n- 1970-01-01 00:00:00 \(3\) add dc-9/);
});

test("the summary for /v1/cluster names each replica's stage", () => {
  assert.equal(detailLine([]), "the cluster is as desired");
  assert.equal(detailLine([learning]), "dc-4: learning, 900 instances behind");
});

test("a replica's details show the progress of its snapshot transfer", () => {
  const text = replicaDetails(4, {
    stage: "learning",
    learnId: "4.s",
    copied: 1200,
    source: 2,
    cursor: "c",
    ratePerSecond: 300,
    lag: null,
    error: null,
  });
  assert.match(text, /\| 1200 \| 2 \| 300\/s \| - \| - \|/);
});

test("the code of a failure decides the advice, whatever its message says", () => {
  const cases: [string, RegExp][] = [
    [PeerUnreachable.name, /It does not respond/],
    ["requestTimeout", /It does not respond/],
    ["noQuorum", /Too few voters respond/],
    ["reconfiguring", /Too few voters respond/],
    ["votersAway", /Start them, or remove/],
    ["storeNotEmpty", /Empty its Redis/],
    ["withoutTemporal", /would coordinate next/],
    ["peerWithoutTemporal", /cannot use its own Temporal/],
    ["outcomeUnknown", /Too few voters respond/],
    ["notReady", /retried after a minute/],
  ];
  for (const [errorCode, advice] of cases) {
    const replicas = [{ ...learning, error: "Temporal at …", errorCode }];
    const now = {
      generation: 3,
      settledGeneration: 2,
      phase: "learning",
      since: 0,
      detail: "x",
      replicas,
    } as const;
    assert.match(
      coordinatorDetails(null, now, []).split("What to do:")[1] ?? "",
      advice,
      errorCode,
    );
  }
});

test("a transfer that has restarted needs no action, unlike one that fails", () => {
  const progress = {
    stage: "learning",
    learnId: "4.s",
    copied: 0,
    source: 2,
    cursor: "",
    ratePerSecond: null,
    lag: null,
    error: "…",
  } as const;
  assert.match(replicaDetails(4, { ...progress, isRestarted: true }), /No action is needed/);
  assert.match(replicaDetails(4, progress), /retried until it succeeds/);
});

test("JSON in a refusal is code, in which Temporal's UI leaves the quotes straight", () => {
  const now = { generation: 1, phase: "settled", since: 0, detail: "x", replicas: [] } as const;
  const text = 'there is no field "learner": write "voter": false';
  assert.match(
    coordinatorDetails(null, now, [{ at: 0, generation: 1, text }]),
    /no field `"learner"`: write `"voter": false`$/,
  );
});
