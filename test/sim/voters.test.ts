/** RECONFIGURE step 1a, with the real planner on simulated replicas. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { play, type Stage } from "./stage.ts";

/** Drives the desired change to its end. @returns the voters of each new epoch */
async function reconfigure({ cluster, datacenter, ledger, pass }: Stage): Promise<readonly (readonly number[])[]> {
  const epochs = ledger.chain.length;
  const driver = cluster.drive(datacenter(1));
  for (let waitedMs = 0; waitedMs < 60_000 && !driver.settled; waitedMs += 100) await pass(100);
  driver.stopped = true;
  assert.ok(driver.settled);
  return ledger.chain.slice(epochs).map(({ voters }) => voters);
}

function addVoter({ cluster }: Stage): void {
  cluster.desired.wanted.set(cluster.addDatacenter().number, { voter: true });
}

test("1a: two voters that become learners wait for their successors", () =>
  play("swap", async (stage) => {
    for (const number of [2, 3]) {
      stage.cluster.desired.wanted.set(number, { voter: false });
      addVoter(stage);
    }
    const epochs = await reconfigure(stage);
    assert.equal(Math.min(...epochs.map((voters) => voters.length)), 3);
    assert.deepEqual(epochs.at(-1), [1, 4, 5]);
  }));

test("1a: the coordinator's datacenter is removed after the addition that is in progress", () =>
  play("add and remove", async (stage) => {
    addVoter(stage);
    stage.cluster.desired.wanted.delete(1);
    assert.deepEqual((await reconfigure(stage)).map(String), ["1,2,3,4", "2,3,4"]);
  }));

test("1a: an unreachable voter is removed before its successor votes", () =>
  play("dead voter", async (stage) => {
    stage.isolate(3);
    await stage.pass(2 * stage.world.limits.suspectMs);
    stage.cluster.desired.wanted.delete(3);
    addVoter(stage);
    assert.deepEqual((await reconfigure(stage)).map(String), ["1,2", "1,2,4"]);
  }));

test("1a: a deliberate shrink to one voter takes one epoch", () =>
  play("shrink", async (stage) => {
    stage.cluster.desired.wanted.set(2, { voter: false });
    stage.cluster.desired.wanted.delete(3);
    assert.deepEqual(await reconfigure(stage), [[1]]);
  }));
