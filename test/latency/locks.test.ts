/** What a contended lock costs, in round trips to the nearest quorum (R) and in proposals. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hold } from "../client/holding.ts";
import { serve } from "./clients.ts";
import { inScene } from "./scene.ts";

const ttlMs = 3_600_000;

test("a lock passes to another region within 2.9 R, and among 12 rivals within 3 R", (t) =>
  inScene({}, async (scene) => {
    const { connect } = await serve(scene);
    const clients = Array.from({ length: 12 }, (_, i) => connect(1 + (i % 3)));
    await Promise.all(clients.map((client) => client.get("connects")));
    const assertWithin = (what, ms, bound) => {
      const trips = ms / scene.quorumMs(1);
      t.diagnostic(`${what}: ${trips.toFixed(2)} R`);
      assert.ok(trips <= bound, `${what} took ${trips} R`);
    };
    for (const ordered of [false, true]) {
      const name = ordered ? "an ordered lock" : "a lock";
      const first = await hold(clients[0], name, { ordered });
      const waiting = hold(clients[1], name, { ordered });
      await scene.sleep(1_000);
      const handOverMs = await scene.timed(() => Promise.all([first.release(), waiting]));
      assertWithin(`the hand-over of ${name}`, handOverMs, 2.9);
      const take = (client) => client.lock(name, { ordered, ttlMs }, () => {});
      const rivals = clients.map((client) => take(client).then(() => take(client)));
      await scene.sleep(3_000);
      const second = await waiting;
      const allMs = await scene.timed(() => Promise.all([second.release(), ...rivals]));
      assertWithin(`each holder of ${name}`, allMs / (2 * rivals.length), 3);
    }
    await Promise.all(clients.map((client) => client.close()));
  }));

test("waiters write without jitter only until they have lost a race", (t) =>
  inScene({ voters: ["CA"] }, async (scene) => {
    const { connect } = await serve(scene);
    const clients = Array.from({ length: 20 }, () => connect(1));
    const first = await hold(clients[0], "job");
    const replica = scene.replicaAt(1);
    const { propose } = replica;
    let writes = 0;
    replica.propose = (input) => {
      writes++;
      return propose(input);
    };
    const waiters = clients.map((client) => client.lock("job", { ttlMs }, () => scene.sleep(150)));
    await scene.sleep(500);
    await Promise.all([first.release(), ...waiters]);
    t.diagnostic(`${writes} writes for ${waiters.length} waiters`);
    // Each writes at the first release and when it wins. Without jitter there would be 210 writes.
    assert.ok(writes >= waiters.length && writes <= 3 * waiters.length, `${writes} writes`);
    await Promise.all(clients.map((client) => client.close()));
  }));
