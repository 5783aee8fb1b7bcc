/**
 * A real cluster as services use it: reservations raced from three datacenters by the example, and
 * a watch over restarts.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { after, describe, test } from "node:test";
import { type Client, createClient, NothingHappened } from "../../../epoxy-client/src/client.ts";
import type { WatchEvent } from "../../../epoxy-client/src/core/types.ts";
import { createDatabase } from "../../../examples/reservations/database.ts";
import { createHost } from "../../../examples/reservations/host.ts";
import { createService } from "../../../examples/reservations/service.ts";
import { untilServing } from "../../support/api.ts";
import { repository } from "../../support/doc-blocks.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

const numbers = [1, 2, 3];

describe("services over a real cluster", () => {
  const closing: (() => unknown)[] = [];
  after(async () => {
    for (const close of closing.reverse()) await close();
  });
  const clientAt = (...datacenters: number[]): Client => {
    const client = createClient({
      endpoints: datacenters.map((number) => cluster.api(number).url),
    });
    closing.push(() => client.close());
    return client;
  };

  type Actor = { key: string; datacenter: string; token: number; calls: number };
  const sender =
    (urlOf: (datacenter: number) => string) =>
    async (
      datacenter: number,
      method: string,
      key: string,
    ): Promise<{ status: number; actor: Actor }> => {
      const response = await fetch(`${urlOf(datacenter)}/actors/${key}`, { method });
      return { status: response.status, actor: (await response.json()) as Actor };
    };
  /** The example's service in every datacenter. Requests go to the one of `datacenter`. */
  async function startServices() {
    const datacenters: Record<string, string> = {};
    const listen = async (server: Server) => {
      server.listen(0, "127.0.0.1");
      await new Promise((resolve) => server.once("listening", resolve));
      closing.push(() => {
        server.closeAllConnections();
        server.close();
      });
      return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    };
    const databaseUrl = await listen(createDatabase());
    for (const number of numbers) {
      const epoxy = clientAt(number);
      const host = createHost({ name: `dc-${number}`, epoxy, ttlMs: 3_600_000 });
      closing.push(() => Promise.all(host.leases().map((lease) => lease.revoke())));
      datacenters[host.name] = await listen(
        createService({ host, datacenters, epoxy, databaseUrl }),
      );
    }
    return sender((datacenter) => datacenters[`dc-${datacenter}`] as string);
  }

  test("of three datacenters that race for a key one gets it, and the others' requests reach it there", async () => {
    const send = await startServices();
    const keys = Array.from({ length: 40 }, (_, i) => `race-${i}`);
    const wins = { "dc-1": 0, "dc-2": 0, "dc-3": 0 } as Record<string, number>;
    for (let at = 0; at < keys.length; at += 10) {
      await Promise.all(
        keys.slice(at, at + 10).map(async (key) => {
          const responses = await Promise.all(numbers.map((number) => send(number, "PUT", key)));
          assert.deepEqual(
            responses.map(({ status }) => status).sort(),
            [200, 200, 201],
            `${key}: ${JSON.stringify(responses)}`,
          );
          const made = responses.find(({ status }) => status === 201)?.actor.datacenter ?? "";
          for (const { actor } of responses) assert.equal(actor.datacenter, made, key);
          wins[made] = (wins[made] ?? 0) + 1;
          // Each calls it once, from its own datacenter: one actor counts all of them.
          await Promise.all(numbers.map((number) => send(number, "POST", key)));
          assert.equal((await send(1, "GET", key)).actor.calls, 3, key);
        }),
      );
    }
    assert.equal(
      Object.values(wins).reduce((sum, each) => sum + each),
      keys.length,
    );
    assert.equal((await send(2, "GET", "never-made")).status, 404);
  });

  test("when a datacenter dies with its service, its actors are recreated elsewhere once its lease has expired", async (t) => {
    const services = [0, ...numbers].map((number) => {
      const words = [
        "--import",
        "tsx",
        "examples/reservations/main.ts",
        `${number}`,
        `${cluster.port}`,
      ];
      const service = spawn(process.execPath, words, {
        cwd: repository,
        stdio: ["ignore", "inherit", "inherit"],
      });
      closing.push(() => service.kill("SIGKILL"));
      return service;
    });
    const send = sender((datacenter) => `http://127.0.0.1:${cluster.port + 100 + datacenter}`);
    for (const number of [0, ...numbers])
      await eventually(`program ${number} responds`, hangTimeoutMs, () =>
        fetch(`http://127.0.0.1:${cluster.port + 100 + number}`).then(() => true),
      );
    const keys = Array.from({ length: 10 }, (_, i) => `heir-${i}`);
    const tokens = new Map<string, number>();
    for (const key of keys) {
      const created = await send(1, "PUT", key);
      const { token } = created.actor;
      tokens.set(key, token);
      assert.deepEqual(created, {
        status: 201,
        actor: { key, datacenter: "dc-1", token, calls: 0 },
      });
      assert.deepEqual(await send(2, "POST", key), {
        status: 200,
        actor: { key, datacenter: "dc-1", token, calls: 1 },
      });
    }
    services[1]?.kill("SIGKILL");
    // Killed processes would be started again.
    cluster.pause(1);
    const killedMs = performance.now();
    for (const key of keys)
      await eventually(
        `dc-2 has ${key}`,
        hangTimeoutMs,
        async () => (await send(2, "PUT", key)).status === 201,
        250,
      );
    t.diagnostic(
      `all were recreated ${Math.round(performance.now() - killedMs)} ms after the kill`,
    );
    for (const key of keys) {
      const { status, actor } = await send(3, "POST", key);
      assert.deepEqual([status, actor.datacenter, actor.calls], [200, "dc-2", 2]);
      assert.ok(actor.token > Number(tokens.get(key)), key);
    }
    cluster.resume(1);
    await untilServing(cluster.api(1));
  });

  test("a list elsewhere, and a live cache, have every write that was acknowledged before", async () => {
    const first = clientAt(1);
    const second = clientAt(2);
    const third = clientAt(3, 2);
    const cache = await third.cache("listed/");
    for (let i = 0; i < 50; i++) {
      await first.put(`listed/${i}`, `${i}`);
      const { entries } = await second.list({
        prefix: "listed/",
        read: "linearizable",
        keysOnly: true,
      });
      assert.ok(entries.some(({ key }) => key === `listed/${i}`));
    }
    const lastMs = performance.now();
    await eventually(
      "the cache is newer",
      hangTimeoutMs,
      () => cache.ageMs() < performance.now() - lastMs,
    );
    assert.deepEqual(
      [...cache.entries()].map(({ value }) => Number(value)).sort((a, b) => a - b),
      Array.from({ length: 50 }, (_, i) => i),
    );
    const changes = first.watch({ key: "listed/7", previous: true, gapFirst: true });
    assert.equal((await changes.next()).value?.event, "gap");
    assert.equal(await second.deletePrefix("listed/"), 50);
    assert.deepEqual((await changes.next()).value?.data?.previous, { value: "7", version: 1 });
    await changes.return(undefined);
    await eventually(
      "the cache is empty",
      hangTimeoutMs,
      () => cache.entries().next().done === true,
    );
    cache.end();
  });

  test("every client operation works across the three datacenters", async () => {
    const first = clientAt(1);
    const second = clientAt(2);
    const third = clientAt(3);
    const { version } = await first.put("ops/k", "one");
    assert.deepEqual(await second.get("ops/k"), { key: "ops/k", value: "one", version });
    await eventually(
      "it is seen locally",
      hangTimeoutMs,
      async () => (await third.get("ops/k", { read: "local" }))?.version === version,
    );
    assert.equal((await third.get("ops/k", { read: "optimistic" }))?.value, "one");
    await assert.rejects(
      second.put("ops/k", "two", { ifAbsent: true }),
      (error) => error instanceof NothingHappened && error.status === 412,
    );
    const [won] = (await second.checkAndSet("ops/k", { expectOneOf: ["one"] }, "two")).results;
    assert.deepEqual(won, { ok: true, version: version + 1 });
    const [lost] = (await third.checkAndSet("ops/k", { expectVersion: version }, "three")).results;
    assert.deepEqual(lost, {
      ok: false,
      error: "expectedValueDoesNotMatch",
      current: "two",
      version: version + 1,
    });
    await Promise.all([first, second, third].map((client) => client.add("ops/n", 7n)));
    assert.equal((await first.get("ops/n"))?.value, "21");
    const txn = await first.txn({
      checks: [{ key: "ops/n", expectOneOf: ["21"] }],
      commands: [{ kind: "set", key: "ops/t", value: "v" }],
    });
    assert.equal(txn.results[0]?.ok, true);
    await second.put("ops/bytes", new Uint8Array([0xff, 0]));
    assert.deepEqual((await third.get("ops/bytes"))?.value, { base64: "/wA=" });
    await third.delete("ops/t");
    assert.equal(await first.get("ops/t"), null);
    const page = await third.list({ prefix: "ops/", limit: 2 });
    const rest = await third.list({ prefix: "ops/", cursor: page.cursor ?? "" });
    const keys = [...page.entries, ...rest.entries].map(({ key }) => key);
    assert.deepEqual(keys, ["ops/bytes", "ops/k", "ops/n"]);
    // The same request at another datacenter: the first one's result, and nothing happens twice.
    const again = { idempotencyKey: "ops-once" };
    await first.add("ops/n", 1, again);
    await second.add("ops/n", 1, again);
    assert.equal((await third.get("ops/n"))?.value, "22");
  });

  test("a watch survives kill -9 of its server and its Redis, without lost or duplicate events", async () => {
    const watcher = clientAt(1);
    const writer = clientAt(2, 3);
    const stop = new AbortController();
    closing.push(() => stop.abort());
    const seen: WatchEvent[] = [];
    const watching = (async () => {
      for await (const event of watcher.watch({ prefix: "watched/", signal: stop.signal }))
        seen.push(event);
    })();
    let written = 0;
    const write = async (count: number) => {
      for (let i = 0; i < count; i++) await writer.put(`watched/${written++}`, "v");
    };
    // A watch starts when it is opened, so write until it is.
    await eventually("the watch is open", hangTimeoutMs, async () => {
      await write(1);
      return seen.length > 0;
    });
    const openSince = written;
    for (const part of ["server", "redis"] as const) {
      cluster.signal("SIGKILL", 1, part);
      await write(10);
      // A service whose own datacenter is unreachable fails over to another one.
      if (part === "server") await clientAt(1, 2, 3).put("elsewhere", "v");
      await eventually(
        `datacenter 1 serves again after its ${part} was killed`,
        hangTimeoutMs,
        () => cluster.api(1).isReady(),
      );
    }
    await writer.delete("watched/0");
    // Keys do not conflict: a datacenter that fetches what it missed may execute them in another
    // order than they were written in.
    const puts = () =>
      seen.filter(({ event }) => event === "put").map(({ data }) => String(data?.key));
    const lost = () =>
      Array.from({ length: written - openSince }, (_, i) => `watched/${i + openSince}`).filter(
        (key) => !puts().includes(key),
      );
    const deletions = () => seen.filter(({ event }) => event === "delete");
    await eventually(
      "everything was seen",
      hangTimeoutMs,
      () => deletions().length > 0 && lost().length === 0,
    );
    stop.abort();
    await watching;
    assert.equal(new Set(puts()).size, puts().length, "nothing twice");
    assert.equal(seen.length, puts().length + 1, "and nothing else");
    const [deletion] = deletions();
    assert.deepEqual(
      [deletion?.data?.key, deletion?.data?.value, deletion?.data?.version],
      ["watched/0", null, 2],
    );
  });

  test("a position of one datacenter is a gap in another, and both streams carry the same changes", async () => {
    const first = clientAt(1);
    const second = clientAt(2);
    const open = async (client: Client, after?: string) => {
      const watching = client.watch({
        prefix: "moved/",
        ...(after === undefined ? {} : { after }),
      });
      return watching;
    };
    const here = await open(first);
    const event = here.next();
    await eventually("the watch sees a change", hangTimeoutMs, async () => {
      await second.put("moved/k", "v");
      return Promise.race([
        event.then(() => true),
        new Promise<boolean>((resolve) => setTimeout(() => resolve(false), 50)),
      ]);
    });
    const { id } = (await event).value as WatchEvent;
    await here.return(undefined);
    const there = await open(second, id);
    assert.equal(((await there.next()).value as WatchEvent).event, "gap");
    await there.return(undefined);
    const again = await open(first, id);
    await first.put("moved/last", "v");
    for (;;) {
      const next = (await again.next()).value as WatchEvent;
      assert.equal(next.event, "put");
      if (next.data?.key === "moved/last") break;
    }
    await again.return(undefined);
  });
});
