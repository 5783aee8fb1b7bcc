/** Changes of the voters, with the real planner on simulated replicas. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lose, undoFatalLosses } from "../../sim/faults.ts";
import { pauseAllowedMs } from "../faults/torture/serving.ts";
import { play, type Stage } from "./stage.ts";

/** Drives the desired change to its end. @returns the voters of each new epoch */
async function reconfigure({
  cluster,
  datacenter,
  ledger,
  pass,
}: Stage): Promise<readonly (readonly number[])[]> {
  const epochs = ledger.chain.length;
  const driver = cluster.drive(datacenter(1));
  for (let waitedMs = 0; waitedMs < 60_000 && !driver.settled; waitedMs += 100) await pass(100);
  driver.stopped = true;
  assert.ok(driver.settled, "the change has not finished");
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

test("the simulator brings back a voter that is lost just before an epoch of two voters is decided", () =>
  play("fatal loss", async (stage) => {
    stage.cluster.desired.wanted.delete(3);
    const epochs = reconfigure(stage);
    for (let ms = 0; ms < 10_000 && !stage.mirrors().some(({ replica }) => replica?.frozen); ms++)
      await stage.pass(1);
    lose(stage.world, stage.datacenter(2));
    const lostAtMs = new Map([[stage.datacenter(2), stage.world.schedule.nowMs()]]);
    stage.ledger.onLink = () => undoFatalLosses(stage, { lostAtMs });
    assert.deepEqual([await epochs, stage.datacenter(2).lost], [[[1, 2]], false]);
  }));

test("writes pause for at most eight round trips and 500 ms, while three voters grow to seven and shrink again", (t) =>
  play("grow and shrink", async (stage) => {
    const { cluster, world } = stage;
    for (let i = 0; i < 4; i++) addVoter(stage);
    const roundTripMs = Math.max(
      ...cluster.datacenters.flatMap((a) =>
        cluster.datacenters.map((b) => cluster.network.roundTripMs(a, b)),
      ),
    );
    let isOver = false;
    let longestMs = 0;
    // Each datacenter writes up to ten times a second, so the longest write measures the pause.
    const writers = [1, 2, 3].map(async (number) => {
      while (!isOver) {
        const startMs = world.schedule.nowMs();
        const commands = [{ kind: "add", key: `c${number}`, delta: 1n }];
        await stage.replica(number).propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
        longestMs = Math.max(longestMs, world.schedule.nowMs() - startMs);
        await stage.pass(100);
      }
    });
    const change = async (voters: number) => {
      longestMs = 0;
      assert.equal((await reconfigure(stage)).at(-1)?.length, voters);
      await stage.pass(pauseAllowedMs(roundTripMs));
      const pause = `${voters} voters: a write took ${Math.round(longestMs)} ms, with a round trip of ${roundTripMs} ms`;
      t.diagnostic(pause);
      assert.ok(longestMs <= pauseAllowedMs(roundTripMs), pause);
      longestMs = 0;
      await stage.pass(4 * roundTripMs);
      assert.ok(
        longestMs > 0 && longestMs <= 2 * roundTripMs,
        `${voters} voters: a write still took ${longestMs} ms after the change`,
      );
    };
    await change(7);
    for (const number of [4, 5, 6, 7]) cluster.desired.wanted.delete(number);
    await change(3);
    isOver = true;
    await Promise.all(writers);
  }));
