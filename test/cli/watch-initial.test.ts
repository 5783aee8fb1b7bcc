/** The state that the command of `epoxy watch` gets at the start and at a gap, on real routes. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { withInitial } from "../../cli/commands/watch-initial.ts";
import { launcher } from "../../cli/package-root.ts";
import { Secret } from "../../server/access/secret.ts";
import { unknownVariables } from "../../server/settings/unknown-variables.ts";
import { steadyClient, virtualClient, virtualRuntime } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { runCli } from "./api-stub.ts";

const HANDLER =
  'echo "$EPOXY_WATCH_EVENT,$EPOXY_WATCH_INITIAL,$EPOXY_WATCH_VERSION,$(cat)"; test -n "$EPOXY_WATCH_INITIAL"';

test("the command runs for the state at the start, and then for the next change", async (t) => {
  const tokens = [
    { scope: "admin", token: new Secret(adminToken) },
    { scope: "read", token: new Secret("reader") },
  ];
  const { apiUrl } = (await servedCluster(t, { tokens })).places[0];
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
  t.after(() => client.close());
  const watch = async (filter, key) => {
    const args = [
      launcher,
      "watch",
      "--api",
      apiUrl,
      ...filter,
      "--initial",
      "--",
      "sh",
      "-c",
      HANDLER,
    ];
    const child = spawn(process.execPath, args, { env: { ...process.env, EPOXY_TOKEN: "reader" } });
    t.after(() => child.kill("SIGKILL"));
    let stdout = "";
    let stderr = "";
    child.stdout.on("data", (chunk) => (stdout += chunk));
    child.stderr.on("data", (chunk) => (stderr += chunk));
    const closed = once(child, "close");
    await Promise.race([once(child.stdout, "data"), closed]);
    await client.put(key, "next");
    await closed;
    assert.doesNotMatch(stderr, /may be missing/);
    return stdout;
  };
  await client.put("a", "current");
  assert.equal(await watch(["--key", "a"], "a"), "put,true,1,current\nput,,2,next\n");
  assert.equal(await watch(["--key", "absent"], "absent"), "delete,true,0,\nput,,1,next\n");
  assert.equal(await watch(["dir/"], "dir/a"), "gap,true,,\nput,,1,next\n");
});

test("without --initial too, a gap gives the command of one key its current value", async (t) => {
  const [first, second] = (await servedCluster(t)).places;
  const client = steadyClient({ endpoints: [first.apiUrl], token: adminToken });
  t.after(() => client.close());
  await client.put("a", "current");
  // A position of one datacenter is a gap in another.
  const { id } = (await client.watch({ key: "a", gapFirst: true }).next()).value;
  const args = ["watch", "--api", second.apiUrl, "--key", "a", "--after", id];
  const child = spawn(process.execPath, [launcher, ...args, "--", "sh", "-c", HANDLER], {
    env: { ...process.env, EPOXY_TOKEN: adminToken },
  });
  t.after(() => child.kill("SIGKILL"));
  assert.equal(await text(child.stdout), "put,,1,current\n");
});

test("changes between the opening of the stream and the read do not take the command back to an older value", async (t) => {
  const { urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  async function* racing() {
    for await (const event of client.watch({ key: "a", gapFirst: true })) {
      if (event.event === "gap") for (const value of ["1", "2"]) await client.put("a", value);
      yield event;
    }
  }
  const values = [];
  for await (const { data } of withInitial(racing(), client, { key: "a", signal: t.signal })) {
    if (values.push(data.value) === 2) break;
    await client.put("a", "3");
  }
  assert.deepEqual(values, ["2", "3"]);
});

/**
 * A watch of the key `a` at datacenter 3, which has had its first event and can fail over to
 * datacenter 1.
 */
async function watching(t) {
  const { cluster, servers, urlOf } = await virtualDatacenters(t);
  const runtime = virtualRuntime(t);
  const stop = new AbortController();
  const writer = virtualClient(t, { endpoints: [urlOf(2)] });
  const client = virtualClient(t, { endpoints: [urlOf(3), urlOf(1)] });
  await writer.put("a", "first");
  const options = { key: "a", signal: stop.signal };
  const events = withInitial(client.watch({ ...options, gapFirst: true }), client, {
    ...options,
    runtime,
  });
  const next = async () => {
    const { value } = await events.next();
    return value && [value.event, value.data?.value, value.initial];
  };
  assert.deepEqual(await next(), ["put", "first", true]);
  const stopServer = (datacenter: number) => {
    servers[datacenter - 1].isListening = false;
    servers[datacenter - 1].resetConnections();
  };
  return { cluster, writer, next, stop, stopServer, sleep: (ms: number) => runtime.sleep(ms, []) };
}

for (const [name, change, state] of [
  ["unchanged", () => undefined, ["put", "first"]],
  ["overwritten", (writer) => writer.put("a", "missed"), ["put", "missed"]],
  ["deleted", (writer) => writer.delete("a"), ["delete", null]],
] as const)
  test(`after a failover, the command gets the state of a key that is ${name}, and then its changes`, async (t) => {
    const { writer, next, stopServer } = await watching(t);
    stopServer(3);
    await change(writer);
    assert.deepEqual(await next(), [...state, undefined]);
    await writer.put("a", "later");
    assert.deepEqual(await next(), ["put", "later", undefined]);
  });

for (const ending of ["the partition heals", "it is interrupted", "no datacenter responds"])
  test(`after a failover to a partitioned datacenter, the watch waits until ${ending}`, async (t) => {
    const { cluster, writer, next, stop, stopServer, sleep } = await watching(t);
    stopServer(3);
    cluster.isolate(1);
    await writer.put("a", "missed");
    const pending = next();
    assert.equal(await Promise.race([pending, sleep(90_000).then(() => "waits")]), "waits");
    if (ending === "the partition heals") {
      cluster.heal();
      assert.deepEqual(await pending, ["put", "missed", undefined]);
    } else if (ending === "it is interrupted") {
      stop.abort();
      assert.equal(await pending, undefined);
    } else {
      stopServer(1);
      await assert.rejects(pending, { code: "unreachable" });
    }
  });

test("no variable of the guide draws a warning from an epoxy that the command runs", () => {
  const names = readFileSync(
    new URL("../../docs/guides/watches.md", import.meta.url),
    "utf8",
  ).match(/EPOXY_WATCH_\w+/g);
  assert.ok(names.includes("EPOXY_WATCH_INITIAL"));
  assert.deepEqual(unknownVariables(Object.fromEntries(names.map((name) => [name, "1"]))), []);
});

test("--initial needs a command, and excludes --after", async () => {
  for (const args of [[], ["--after", "s:0-1", "--", "cat"]])
    assert.match(
      (await runCli(["watch", "a", "--initial", "--api", "http://127.0.0.1:1", ...args])).stderr,
      /--initial/,
    );
});
