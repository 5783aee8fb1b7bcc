/** A watch does not wait for the server's next poll, unless the server is short of CPU time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { running } from "../../sim/datacenter.ts";
import { serve } from "./clients.ts";
import { inScene } from "./scene.ts";

async function watching(scene, prefix: string) {
  const client = (await serve(scene)).connect(1);
  const events = client.watch({ prefix, gapFirst: true });
  await events.next();
  const writeOthers = async (count: number) => {
    for (let n = 0; n < count; n++) {
      void client.put(`other/${n}`, "v");
      await scene.sleep(10);
    }
  };
  return { client, events, writeOthers };
}

test("an event follows its write's response within 0.1 R, also beside writes to other keys", () =>
  inScene({}, async (scene) => {
    const { client, events, writeOthers } = await watching(scene, "watched/");
    const others = writeOthers(100);
    for (let n = 0; n < 12; n++) {
      await client.put(`watched/${n}`, "v");
      const delay = (await scene.timed(() => events.next())) / scene.quorumMs(1);
      assert.ok(delay <= 0.1, `${delay} R`);
      await scene.sleep(7 * n);
    }
    await others;
  }));

test("at a hundred watched writes a second, each event comes within 1 ms of its response", () =>
  inScene({}, async (scene) => {
    const { client, events } = await watching(scene, "");
    const { nowMs } = scene.world.schedule;
    const responses = Array.from({ length: 200 }, async (_, n) => {
      await scene.sleep(10 * n);
      await client.put(`watched/${n}`, "v");
      return nowMs();
    });
    for (const [n, response] of responses.entries()) {
      assert.equal((await events.next()).value.data.key, `watched/${n}`);
      const delayMs = nowMs() - (await response);
      assert.ok(delayMs <= 1, `event ${n} came after ${delayMs} ms`);
    }
  }));

test("a saturated server polls once in each interval, after a burst", () =>
  inScene({ busyShare: 1 }, async (scene) => {
    const { events, writeOthers } = await watching(scene, "");
    const { store } = running(scene.cluster.datacenters[0])[0];
    const { changes } = store;
    let polls = 0;
    store.changes = (...args) => {
      polls++;
      return changes(...args);
    };
    const writing = writeOthers(200);
    for (let n = 0; n < 200; n++) await events.next();
    await writing;
    assert.ok(polls >= 40 && polls <= 52, `${polls} polls in 2 s`);
  }));
