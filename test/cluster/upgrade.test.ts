/**
 * A rolling upgrade and its rollback. Every process of every datacenter is restarted under load,
 * from a build that takes wire version 1 to one that takes 1 and 2, and back. Then the cluster
 * gets the format that only the newer build knows, which rules out a rollback. No client sees an
 * error, and no acknowledged write is lost.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../epoxy-client/src/client.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { bodyOf } from "../support/api.ts";
import { postedPaths } from "../support/builds/paths.ts";
import { type Part, startCluster, type TestCluster } from "../support/cluster.ts";
import { eventually, hangTimeoutMs, scaled } from "../support/wait.ts";

const clients = 6;
/** Between two requests of one client. */
const restMs = 60;
const buildsOf = (...builds: string[]) =>
  builds.map((build, i) => `dc-${i + 1} ${build}`).join("\n");

describe("two builds side by side", () => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-builds-"));
  const builds = join(folder, "builds");
  let cluster: TestCluster;
  before(async () => {
    writeFileSync(builds, buildsOf("previous", "previous", "previous"));
    const hook = new URL("../support/builds/hook.mjs", import.meta.url).href;
    cluster = await startCluster({
      env: { NODE_OPTIONS: `--import ${hook}`, EPOXY_TEST_BUILDS: builds },
    });
  });
  after(async () => {
    await cluster.end();
    rmSync(folder, { recursive: true, force: true });
  });

  const posts = (path: string) => postedPaths(builds).filter((each) => each === path).length;

  /** SIGTERM to these processes of a datacenter together; `epoxy dev` starts them again. */
  async function restart(datacenter: number, ...parts: Part[]): Promise<void> {
    const old = cluster.pids(datacenter, ...parts);
    cluster.signal("SIGTERM", datacenter, ...parts);
    await eventually(`dc-${datacenter} has new processes`, hangTimeoutMs, () => {
      const now = cluster.pids(datacenter, ...parts);
      return now.length === old.length && now.every((pid) => !old.includes(pid));
    });
    await eventually(`dc-${datacenter} is ready`, hangTimeoutMs, () =>
      cluster.api(datacenter).isReady(),
    );
  }

  test("every process is restarted under load, to the newer build and back and forth again, without one failed request", {
    timeout: scaled(480_000),
  }, async (t) => {
    const written = new Map<string, string>();
    const failures: string[] = [];
    let done = 0;
    let isOver = false;
    t.after(() => {
      isOver = true;
    });
    const loops = Array.from({ length: clients }, async (_, caller) => {
      const urls = [0, 1, 2].map((i) => cluster.api(((caller + i) % 3) + 1).url);
      const client = createClient({ endpoints: urls, timeoutMs: 20_000, maxAttempts: 50 });
      for (let i = 0; !isOver; i++) {
        const key = `upgrade/${caller}/${i % 5}`;
        try {
          if (i % 3 === 2) await client.get(key);
          else {
            await client.put(key, `${i}`);
            written.set(key, `${i}`);
          }
          done++;
        } catch (error) {
          failures.push(String(error));
        }
        await sleep(restMs);
      }
      await client.close();
    });

    for (const datacenter of [1, 2, 3]) {
      writeFileSync(
        builds,
        buildsOf(...[1, 2, 3].map((i) => (i <= datacenter ? "next" : "previous"))),
      );
      await restart(
        datacenter,
        "worker",
        "server",
        ...(datacenter === 3 ? (["redis"] as const) : []),
      );
    }
    assert.ok(posts("/v1/epoxy/message") > 0, "the older build got version 1");
    // A peer that first negotiated version 1 moves to 2 when the other side has it too.
    await eventually("all are new: nobody speaks version 1 any more", hangTimeoutMs, async () => {
      const before = postedPaths(builds).length;
      // Each server and worker posts a heartbeat to each peer now and then.
      await eventually("they post", hangTimeoutMs, () => postedPaths(builds).length >= before + 24);
      return postedPaths(builds)
        .slice(before)
        .every((path) => path === "/v2/epoxy/message");
    });

    writeFileSync(builds, buildsOf("next", "previous", "next"));
    await restart(2, "server");
    const upgrade = () =>
      cluster
        .api(1)
        .request("POST", "/v1/cluster/upgrade", { headers: { "epoxy-timeout-ms": "30000" } });
    await eventually("the older server is named", hangTimeoutMs, async () => {
      const { status, text } = await upgrade();
      assert.equal(status, 503, text);
      return /"notReady".* dc-2 has server \d+ on \S+ \(\w+\) of build /.test(text);
    });

    writeFileSync(builds, buildsOf("next", "next", "next"));
    await restart(2, "server");
    // The heartbeats of processes that exited while their Redis was down expire after a while.
    await eventually("the cluster has the newer format", hangTimeoutMs, async () => {
      const upgraded = await upgrade();
      return (
        upgraded.status === 200 &&
        bodyOf<{ format: number }>(upgraded, 200).format === defaultFormats.newest + 1
      );
    });
    isOver = true;
    await Promise.all(loops);
    t.diagnostic(`${done} requests succeeded, ${failures.length} failed`);
    assert.deepEqual(failures, []);
    assert.ok(done > 100, `only ${done} requests`);
    for (const [key, value] of written)
      for (const datacenter of [1, 2, 3])
        assert.equal(await cluster.api(datacenter).value(key), value, `${key} at dc-${datacenter}`);

    // An older build refuses the data, and the newer one goes on with it.
    writeFileSync(builds, buildsOf("next", "previous", "next"));
    cluster.signal("SIGTERM", 2, "server");
    const line =
      /^epoxy: the cluster has format \d+, and this build knows none after \d+: start .+$/m;
    await eventually("the older build says why it does not start", hangTimeoutMs, () =>
      line.test(cluster.log("dc-2-server")),
    );
    writeFileSync(builds, buildsOf("next", "next", "next"));
    await eventually("dc-2 is ready again", hangTimeoutMs, () => cluster.api(2).isReady());
  });
});
