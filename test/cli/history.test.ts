/** `epoxy history` and `epoxy rollback` on real routes, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
// The virtual clock would not wait for the command to be loaded.
import "../../cli/commands/history.ts";
import "../../cli/run.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { runCli } from "./api-stub.ts";

const tokens = [
  { scope: "admin", token: new Secret("admin") },
  { scope: "write", token: new Secret("writer"), prefix: "app/" },
  { scope: "read", token: new Secret("reader"), prefix: "app/" },
];
const REACH = "This datacenter's change stream reaches back to TIME.\n";

async function served(t) {
  const { urlOf } = await virtualDatacenters(t, { tokens });
  const client = virtualClient(t, { endpoints: [urlOf(1)], token: "admin" });
  for (const key of ["app/k", "secret"])
    await client.propose(["a\nb", null, "c"].map((value) => ({ kind: "set", key, value })));
  /** Returns `CODE|STDOUT|STDERR`. */
  const run = async (line, token = "writer", isTerminal = false) => {
    const options = {
      env: { EPOXY_API: urlOf(2), EPOXY_TOKEN: token },
      isTerminal,
      createClient: (given) => virtualClient(t, given),
    };
    const { code, stdout, stderr } = await runCli(line.split(" "), options);
    return [code, stdout, stderr].join("|").replace(/\d{4}-[\d-]+T[\d:.]+Z/g, "TIME");
  };
  return { client, run };
}

test("history lists versions with their times, says how far back it reaches, and prints one value", async (t) => {
  const { run } = await served(t);
  const rows = "3\tTIME\tdc-1\tput\tc\n2\tTIME\tdc-1\tdelete\t\n1\tTIME\tdc-1\tput\ta\\x0ab\n";
  assert.equal(await run("history app/k", "reader"), `0|${rows}|The history is complete. ${REACH}`);
  assert.match(
    await run("history app/k --limit 1 --read local"),
    /^0\|3.*\n\|Older versions may be kept/,
  );
  assert.equal(await run("history app/none"), `3||No version of "app/none" was found. ${REACH}`);
  assert.equal(await run(`history ${btoa("app/k")} --base64 --version 1`), "0|a\nb|");
  assert.match(await run("history app/k --version 2"), /^3\|\|.* is a deletion/);
  assert.match(await run("history app/k --version 9"), /^3\|\|No version 9 of/);
});

test("the table escapes and shortens a value, and --json has all of it", async (t) => {
  const { client, run } = await served(t);
  const value = "\x1b[2J\x9b".padEnd(999, "x");
  await client.put("app/k", value);
  for (const isTerminal of [true, false])
    assert.match(
      await run("history app/k", "reader", isTerminal),
      /\\x1b\[2J\\x9bx+… \(1000 bytes\)\n/,
    );
  assert.match(
    await run("history app/k --version 4", "reader", true),
    /^0\|\\x1b\[2J\\x9bx{994}\n/,
  );
  const { key, versions, more, reachMs } = JSON.parse(
    (await run("history app/k --json")).split("|")[1],
  );
  assert.deepEqual(
    [key, versions.length, versions[0].value, more, typeof reachMs],
    ["app/k", 4, value, false, "number"],
  );
});

test("rollback says what the key has afterwards, and writes nothing if it is refused", async (t) => {
  const { run } = await served(t);
  for (const words of ["", " --to 0", " --to x", " --to 1 --if-version x"])
    assert.match(await run(`rollback app/k${words}`), /^2\|\|/);
  for (const [line, token] of [
    ["history secret"],
    ["rollback secret --to 1"],
    ["rollback app/k --to 1", "reader"],
  ])
    assert.match(await run(`${line} --json`, token), /^1\|\{"error":\{"code":"forbidden"/);
  assert.match(
    await run("rollback app/k --to 9 --json"),
    /^3\|\{"error":\{"code":"rollbackRefused".*its newest is 3.*"reason":"version"/,
  );
  assert.match(await run("rollback app/k --to 1 --if-version 2"), /^3\|\|.*The key has changed/);
  assert.equal(
    await run("rollback app/k --to 1 --if-version 3"),
    "0|ok, version 4: the key has the value of version 1, and is permanent\n|",
  );
  assert.match(await run("rollback app/k --to 1"), /^0\|unchanged, version 4/);
  assert.equal(
    await run("rollback app/k --to 2"),
    "0|ok, version 5: the key is deleted, as in version 2\n|",
  );
  assert.equal(
    await run("rollback app/k --to 3 --json"),
    '0|{"key":"app/k","version":6,"lease":null,"deleted":false,"previousVersion":5}\n|',
  );
});

test("rollback keeps the key's lease, and makes a leased version permanent only on request", async (t) => {
  const { client, run } = await served(t);
  await client.put("app/k", "d", { ttlMs: 3_600_000 });
  const { lease } = await client.get("app/k");
  assert.match(await run("rollback app/k --to 3"), new RegExp(`^0.*keeps the lease ${lease}`));
  assert.deepEqual(await client.get("app/k"), { key: "app/k", value: "c", version: 5, lease });
  await client.revokeLease(lease);
  assert.match(await run("history app/k"), /^4\t.*\tput with lease\td$/m);
  assert.match(await run("rollback app/k --to 4"), /^3\|\|.*had a lease.*give --permanent/);
  assert.match(await run("rollback app/k --to 4 --permanent"), /^0\|ok, version 7.*is permanent/);

  await client.put("app/k", "holder", { lease: await client.lease({ ttlMs: 3_600_000 }) });
  assert.match(
    await run("rollback app/k --to 3 --permanent"),
    /^3\|\|.*may be a lock.*give --leased/,
  );
  assert.match(await run("rollback app/k --to 3 --leased"), /^0\|ok, version 9.*keeps the lease/);
  assert.match(
    await run("rollback app/k --to 3 --leased --permanent"),
    /^0\|ok, version 10.*is permanent/,
  );
  assert.equal((await client.get("app/k")).lease, undefined);
});

test("rollback warns that the restored key will expire, and its advice keeps the key", async (t) => {
  const { client, run } = await served(t);
  await client.put("app/k", "trial", { ttlMs: 30_000 });
  const [, advice] = /^0\|ok.*\n\|Warning: .*app\/k.* will expire.* roll back with (.*)\.\n$/.exec(
    await run("rollback app/k --to 3"),
  );
  assert.match(await run(`rollback app/k ${advice}`), /^0\|ok.*is permanent\n\|$/);
  assert.deepEqual(await client.get("app/k"), { key: "app/k", value: "c", version: 6 });
});

test("rollback does not suggest another datacenter for a version that never existed", async (t) => {
  const { run } = await served(t);
  assert.match(
    await run("rollback app/k --to 9"),
    /^3\|\|.*its newest is 3; nothing was written\. Choose one of the versions/,
  );
  assert.match(
    await run("rollback app/typo --to 1"),
    /^3\|\|.*the key does not exist.*nothing was written\. Check the key's name/,
  );
});
