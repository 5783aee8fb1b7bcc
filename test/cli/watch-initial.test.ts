/** `epoxy watch --initial -- COMMAND` on real routes. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { withInitial } from "../../cli/commands/watch-initial.ts";
import { launcher } from "../../cli/package-root.ts";
import { Secret } from "../../server/access/secret.ts";
import { steadyClient, virtualClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { runCli } from "./api-stub.ts";

const HANDLER = 'echo "$EPOXY_WATCH_EVENT,$EPOXY_WATCH_INITIAL,$EPOXY_WATCH_VERSION,$(cat)"; test -n "$EPOXY_WATCH_INITIAL"';

test("the command runs for the state at the start, and then for the next change", async (t) => {
  const tokens = [
    { scope: "admin", token: new Secret(adminToken) },
    { scope: "read", token: new Secret("reader") },
  ];
  const { apiUrl } = (await servedCluster(t, { tokens })).places[0];
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
  t.after(() => client.close());
  const watch = async (filter, key) => {
    const args = [launcher, "watch", "--api", apiUrl, ...filter, "--initial", "--", "sh", "-c", HANDLER];
    const child = spawn(process.execPath, args, { env: { ...process.env, EPOXY_TOKEN: "reader" } });
    t.after(() => child.kill("SIGKILL"));
    let [stdout, stderr] = ["", ""];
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

test("--initial needs a command, and excludes --after", async () => {
  for (const args of [[], ["--after", "s:0-1", "--", "cat"]])
    assert.match((await runCli(["watch", "a", "--initial", "--api", "http://127.0.0.1:1", ...args])).stderr, /--initial/);
});
