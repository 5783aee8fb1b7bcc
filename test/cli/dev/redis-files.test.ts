import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { type DatacenterPlace, layoutOf } from "../../../cli/dev/layout.ts";
import { redisSpec, serverSpec, workerSpec } from "../../../cli/dev/processes.ts";
import { asEpoxyUser, writeRedisFiles } from "../../../cli/dev/redis-files.ts";
import { queryRedis } from "../../../store/redis/probe.ts";
import { openRedisStore } from "../../../store/redis/store.ts";
import { increment } from "../../proposals/store-harness.ts";
import { noLog as log } from "../../support/log.ts";
import { startRedis } from "../../support/redis.ts";

const linesOf = (file: string | URL) => readFileSync(file, "utf8").split("\n");

test("epoxy dev runs Redis with the shipped files, apart from port, paths and passwords, and connects as the shipped user", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy test $& "));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const programs = { temporal: "temporal", epoxy: "epoxy" };
  const layout = layoutOf({ datacenters: 1, learners: 0, servers: 1, port: 7_100 }, folder);
  const place = layout.datacenters[0] as DatacenterPlace;
  assert.deepEqual(redisSpec("redis-server", layout, place).args, [
    join(place.folder, "redis.conf"),
  ]);
  const [conf, users] = ["redis.conf", "users.acl"].map((name) => ({
    shipped: linesOf(new URL(`../../../deploy/redis/${name}`, import.meta.url)),
    local: linesOf(join(place.folder, name)),
  }));
  assert.ok(conf !== undefined && users !== undefined);
  assert.equal(conf.local.length, conf.shipped.length);
  assert.deepEqual(
    conf.local.filter((line, i) => line !== conf.shipped[i]),
    ["port 7112", `aclfile "${place.folder}/users.acl"`, `dir "${place.folder}/redis"`],
  );
  const permissions = (line: string) => line.replace(/ (off|on nopass|on >\S+)/, "");
  assert.deepEqual(users.local.map(permissions), users.shipped.map(permissions));
  const node = { programs, layout, place, wan: null, isFormed: false };
  for (const { args } of [serverSpec(node, 0), workerSpec(node)])
    assert.equal(new URL(args[args.indexOf("--redis") + 1] ?? "").username, "epoxy");
});

test("data that the default user wrote opens as the shipped user, and redis-cli needs no password", async (t) => {
  const before = await startRedis();
  t.after(() => before.stop());
  const old = await openRedisStore({ url: before.url, processId: "test", log });
  await old.transact(increment("n"));
  await old.close();
  await before.kill();

  const after = await startRedis({
    configuration: (folder) =>
      writeRedisFiles({ folder, data: before.folder, port: 6379, allowsAnonymous: true }),
  });
  t.after(() => after.stop());
  const store = await openRedisStore({ url: asEpoxyUser(after.url), processId: "test", log });
  t.after(() => store.close());
  await store.transact(increment("n"));
  assert.equal((await store.read("value", ["n"]))[0]?.version, 2);
  assert.deepEqual(await store.checkDurability(), []);
  assert.match(`${await queryRedis(after.url, [["CLIENT", "LIST"]])}`, /user=epoxy/);
});
