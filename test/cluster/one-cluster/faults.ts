/** Crashes lose nothing that was acknowledged, and the responses during them are truthful. */
import assert from "node:assert/strict";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { bodyOf, untilServing } from "../../support/api.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

describe("one of three fails", () => {
  const missed = Array.from({ length: 300 }, (_, i) => `missed/${i}`);
  const writeMissed = async (value: string) => {
    await Promise.all(
      missed.map(async (key, i) =>
        bodyOf(await cluster.api((i % 2) + 1).put(key, `${value} ${i}`), 200),
      ),
    );
  };
  const arrives = (value: string) =>
    eventually(
      "dc-3 has all 300",
      hangTimeoutMs,
      async () => {
        const found = await Promise.all(missed.map((key) => cluster.api(3).value(key, "local")));
        return found.every((each, i) => each === `${value} ${i}`);
      },
      250,
    );

  // test/proposals/recovery-time.test.ts asserts how soon a replica catches up, in virtual time.
  test("a datacenter that was paused for 300 writes catches up by itself after it resumes", async () => {
    cluster.pause(3);
    await writeMissed("first");
    cluster.resume(3);
    await arrives("first");
    await untilServing(cluster.api(3));
  });

  test("a datacenter that was down for 300 writes catches up by itself after it restarts", async () => {
    // Its server keeps restarting meanwhile, because Redis is unreachable.
    cluster.pause(3, "redis");
    cluster.signal("SIGKILL", 3, "server");
    await writeMissed("second");
    cluster.resume(3, "redis");
    await eventually(
      "it responds again",
      hangTimeoutMs,
      async () => (await cluster.api(3).request("GET", "/healthz")).status === 200,
    );
    await arrives("second");
    await untilServing(cluster.api(3));
  });

  test("kill -9 of a Redis under load loses nothing that was acknowledged", async () => {
    const acknowledged = new Map<string, string>();
    let over = false;
    const writers = [1, 2, 3].map(async (i) => {
      for (let n = 0; !over; n++) {
        const key = `redis/${i}/${n}`;
        const response = await cluster
          .api(i)
          .put(key, `value ${n}`, { headers: { "epoxy-timeout-ms": "3000" } })
          .catch(() => null);
        if (response?.status === 200) acknowledged.set(key, `value ${n}`);
        if (response !== null && ![200, 503, 504, 429].includes(response.status))
          throw new Error(`${response.status} ${response.text}`);
        await sleep(50);
      }
    });
    await sleep(1_000);
    cluster.signal("SIGKILL", 2, "redis");
    await sleep(5_000);
    await eventually(
      "enough is acknowledged to lose some of it",
      hangTimeoutMs,
      () => acknowledged.size > 100,
    );
    over = true;
    await Promise.all(writers);
    await untilServing(cluster.api(2));
    const written = [...acknowledged];
    // A thousand at once are more than a busy server takes.
    for (let at = 0; at < written.length; at += 100)
      for (const i of [1, 2, 3])
        await Promise.all(
          written
            .slice(at, at + 100)
            .map(async ([key, value]) =>
              assert.equal(await cluster.api(i).value(key), value, `${key} at dc-${i}`),
            ),
        );
  });

  test("a Redis that lost its data is not trusted", async () => {
    bodyOf(await cluster.api(3).put("before", "there"), 200);
    const redisFolder = join(cluster.folder, "dc-3", "redis");
    cluster.pause(3, "redis");
    rmSync(redisFolder, { recursive: true });
    mkdirSync(redisFolder);
    cluster.signal("SIGKILL", 3, "redis");
    await eventually("its server says so", hangTimeoutMs, () =>
      /holds less than it has acknowledged/.test(cluster.log("dc-3-server")),
    );
    assert.equal(await cluster.api(3).isReady(), false);
    assert.equal(
      (await cluster.api(3).get("before", "local")).status,
      503,
      "a read of what is lost",
    );
    assert.equal((await cluster.api(3).put("amnesia", "x")).status, 503);
    bodyOf(await cluster.api(1).put("two are left", "yes"), 200);
    cluster.pause(2);
    const response = await cluster
      .api(1)
      .put("one is left", "no", { headers: { "epoxy-timeout-ms": "1000" } });
    assert.ok(
      [503, 504].includes(response.status),
      `one replica and one without its data responded ${response.status}`,
    );
    cluster.resume(2);
  });
});
