/**
 * Membership changes while an operator interferes with Temporal. The store alone decides who is a
 * member, so the members are always those of the finished changes, with or without the current one.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import * as messages from "../../../workflows/messages.ts";
import { bodyOf } from "../../support/api.ts";
import { freePort } from "../../support/ports.ts";
import { eventually, until } from "../../support/wait.ts";
import type { Run } from "./case.ts";
import { another, changeMsMax, headers, type JoiningMember, membersAt } from "./members.ts";
import { type Action, createOperator, type Operator, workflowActions } from "./operator.ts";

type Member = JoiningMember & { readonly id: number; readonly voter: boolean };
type Change = {
  readonly what: string;
  readonly id: number;
  readonly request: readonly [method: string, path: string, body?: object];
  readonly after: readonly Member[];
  /** The fault during the change, with the worker paused. The seed chooses one unless given. */
  readonly during?: Fault | undefined;
};
type Fault = { readonly action: Action; readonly on: "coordinator" | "replica" };
type Campaign = {
  readonly run: Run;
  readonly operator: Operator;
  /** The result of the finished changes. */
  members: readonly Member[];
  /** The faults to come. Each kind occurs before any is repeated. */
  readonly faults: Fault[];
  /** What has happened so far, for the report of a violation. */
  readonly steps: string[];
};

const faults: readonly Fault[] = [
  ...Array<Fault>(3).fill({ action: "restore", on: "coordinator" }),
  ...workflowActions.flatMap((action): Fault[] => [
    { action, on: "coordinator" },
    { action, on: "replica" },
  ]),
];

export async function operated(run: Run): Promise<void> {
  const operator = createOperator(run);
  const c: Campaign = { run, operator, members: await membersOf(run), faults: [], steps: [] };
  try {
    await operator.shortenRuns();
    await settle(c);
    await operator.backUp();
    for await (const change of changes(c))
      await run.fault(`${change.what} ${change.id}`, [], () => carryOut(c, change));
  } catch (error) {
    const history = await operator.coordinator.query(messages.history).catch(() => []);
    const texts = history.slice(-8).map(({ text }) => text);
    run.violation(`${error}\nsteps: ${c.steps.join("; ")}\nhistory: ${texts.join("; ")}`);
  } finally {
    await operator.close();
  }
}

/**
 * Two learners join and change, and the first one leaves again. The members never return to an
 * earlier state, in which a restored run may repeat a request (docs/operating/members.md).
 */
async function* changes(c: Campaign): AsyncGenerator<Change> {
  const { cluster, rng } = c.run;
  const edited = (id: number, fields: Partial<Member>) =>
    c.members.map((each) => (each.id === id ? { ...each, ...fields } : each));
  const set = (what: string, id: number, fields: Partial<Member>): Change => {
    const after = edited(id, fields);
    return { what, id, request: ["PUT", "", { replicas: after }], after };
  };
  const rename = async (id: number) => set("rename", id, { name: `renamed-${id}` });
  const move = async (id: number): Promise<Change> => {
    const port = await freePort();
    await cluster.links.open(id, port, ...cluster.place(id).servers.map((s) => s.peerPort));
    const fields = { peerUrl: `http://127.0.0.1:${port}` };
    return { what: "move", id, request: ["PATCH", `/${id}`, fields], after: edited(id, fields) };
  };
  for (const stays of [false, true]) {
    const { number: id, joining } = await another(c.run);
    const learner = { ...joining, voter: false };
    const after = [...c.members, { id, ...learner }];
    yield { what: "add", id, request: ["POST", "", learner], after };
    const [first, second] = rng.chance(0.5) ? [move, rename] : [rename, move];
    yield first(id);
    // A promotion writes only in its second step, so the end of its run drops it.
    const during: Fault | undefined = stays
      ? { action: "terminate", on: "coordinator" }
      : undefined;
    yield { ...set("promote", id, { voter: true }), during };
    yield second(rng.pick([2, 3, id]));
    if (stays) return;
    yield set("demote", id, { voter: false });
    const rest = c.members.filter((each) => each.id !== id);
    yield { what: "remove", id, request: ["DELETE", `/${id}`], after: rest };
    await cluster.kill(id);
  }
}

/** Makes one change, with one fault before it and one during it. */
async function carryOut(c: Campaign, change: Change): Promise<void> {
  const { run, operator } = c;
  await interfere(c, run.rng.pick(c.members).id);
  // Otherwise the request reaches a run that has not read the cluster since the fault.
  if (run.rng.chance(0.5)) await settle(c);
  const generation = await request(c, change);
  // Most changes take milliseconds. A paused worker keeps one pending, or makes its write late.
  if (change.during || run.rng.chance(0.6)) run.cluster.pause(1, "worker");
  await operator.backUp();
  await sleep(run.rng.pick([0, 300, 1_000]));
  const { action, on } = await interfere(c, change.id, change.during).finally(() =>
    run.cluster.resume(1, "worker"),
  );
  // Only Temporal knows a request until its first write, so a return to an earlier time loses it.
  const isKept = on === "replica" || !["restore", "reset", "copy"].includes(action);
  if (!(await settle(c, change))) {
    run.count(isKept ? "requests dropped" : "requests lost with their run");
    if (isKept && generation !== null) await assertDropped(c, generation);
    await request(c, change);
    if (!(await settle(c, change))) throw new Error("the repeated request had no effect");
  }
  run.count("changes");
  for (const { id } of c.members)
    await until(`replica ${id} serves reads`, () =>
      run.cluster.api(id).isReady("/readyz?for=reads"),
    );
}

async function interfere(c: Campaign, replica: number, given?: Fault): Promise<Fault> {
  if (c.faults.length === 0) c.faults.push(...c.run.rng.shuffle(faults));
  const fault = given ?? (c.faults.pop() as Fault);
  const name = `${fault.action} ${fault.on}`;
  await c.run.fault(name, [], async () => {
    const isDone = await c.operator.act(fault.action, fault.on === "replica" ? replica : null);
    c.run.count(isDone ? name : "faults without a run");
    if (isDone) c.steps.push(fault.on === "replica" ? `${name} ${replica}` : name);
  });
  return fault;
}

/** @returns the generation that acknowledges the request, or null if its outcome is unknown */
async function request({ run, steps }: Campaign, change: Change): Promise<number | null> {
  const [method, path, body] = change.request;
  const options = body === undefined ? {} : { body: JSON.stringify(body), headers };
  let generation: number | null = null;
  steps.push(`request ${change.what} ${change.id}`);
  const isSent = async () => {
    const api = run.cluster.api(2);
    const response = await api.request(method, `/v1/cluster/replicas${path}`, options);
    if (response.status === 503) return false;
    if (response.status !== 504) generation = bodyOf<messages.Accepted>(response, 202).generation;
    return true;
  };
  await until("the coordinator takes a request", isSent, changeMsMax, 200);
  return generation;
}

/**
 * Waits until the coordinator is idle, and checks the members all the while.
 * @returns whether the change is finished
 */
async function settle(c: Campaign, change?: Change): Promise<boolean> {
  const allowed = [c.members, change?.after];
  let now = c.members;
  const isAllowed = () => allowed.some((each) => isDeepStrictEqual(each, now));
  await c.operator.refresh();
  const isOver = async () => {
    const busy = await c.operator.assertIdle().then(
      () => null,
      (error: Error) => error,
    );
    now = await membersOf(c.run);
    if (busy !== null && isAllowed()) throw busy;
    return true;
  };
  await eventually("the coordinator is idle", changeMsMax, isOver, 250);
  if (!isAllowed())
    throw new Error(`the members are ${JSON.stringify(now)}, not ${JSON.stringify(c.members)}`);
  c.members = now;
  return isDeepStrictEqual(now, change?.after);
}

async function assertDropped({ operator }: Campaign, generation: number): Promise<void> {
  const history = await operator.coordinator.query(messages.history);
  if (
    !history.some(
      ({ dropped }) => dropped && dropped.from <= generation && generation <= dropped.to,
    )
  )
    throw new Error(`generation ${generation} had no effect, and the history does not say so`);
  const args: [messages.AwaitSettled] = [{ generation, ms: 1 }];
  await assert.rejects(
    operator.coordinator.executeUpdate(messages.awaitSettled, { args }),
    ({ cause }: { cause?: { type?: string } }) => cause?.type === "dropped",
    `generation ${generation} was dropped, but a client that waits for it is not told so`,
  );
}

/** The members in the store of the coordinator's datacenter. */
async function membersOf(run: Run): Promise<Member[]> {
  const members = await membersAt(run, 1);
  return members.map(({ status, ...member }) => ({ ...member, voter: status === "active" }));
}
