import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { layoutOf, portsOf, storeUrl } from "../../../cli/dev/layout.ts";
import { postgresProgramsFor } from "../../../cli/dev/postgres-files.ts";
import { serverSpec, workerSpec } from "../../../cli/dev/processes.ts";
import { openFolder, resolveSize, writeState } from "../../../cli/dev/state.ts";
import { temporaryFolder } from "../../support/dev-process.ts";
import { runCli } from "../api-stub.ts";

const size = { datacenters: 2, learners: 1, servers: 1, port: 7_100 };

test("each datacenter has its store, and later ones have that of the last", () => {
  const layout = layoutOf(
    { ...size, stores: ["postgres", "redis", "postgres"] },
    "folder",
    false,
    1,
  );
  assert.deepEqual(layout.datacenters.map(storeUrl), [
    "postgres://epoxy@127.0.0.1:7112/epoxy",
    "redis://127.0.0.1:7122",
    "postgres://epoxy@127.0.0.1:7132/epoxy",
    "postgres://epoxy@127.0.0.1:7142/epoxy",
  ]);
  assert.deepEqual(
    [portsOf(layout).get(7_112), portsOf(layout).get(7_122)],
    ["dc-1's PostgreSQL", "dc-2's Redis"],
  );
});

test("servers and workers get the local PostgreSQL, and no variable that names another one", (t) => {
  const layout = layoutOf({ ...size, stores: ["postgres"] }, temporaryFolder(t));
  const before = process.env;
  t.after(() => {
    process.env = before;
  });
  process.env = { ...before, EPOXY_STORE: "postgres://other/db", PGSSLMODE: "require" };
  const node = {
    programs: { temporal: "", epoxy: "" },
    layout,
    place: layout.datacenters[0],
    wan: null,
    isFormed: false,
  };
  for (const { args, env } of [serverSpec(node, 0), workerSpec(node)]) {
    assert.equal(args[args.indexOf("--store") + 1], "postgres://epoxy@127.0.0.1:7112/epoxy");
    assert.deepEqual(
      [args.includes("--redis"), env.EPOXY_STORE, env.PGSSLMODE],
      [false, undefined, undefined],
    );
  }
});

test("a folder remembers its stores, and refuses others", (t) => {
  const data = temporaryFolder(t);
  const formatOf = () => JSON.parse(readFileSync(join(data, "dev.json"), "utf8")).format;
  const { state } = openFolder({ data, datacenters: 2 });
  writeState(data, state);
  assert.equal(formatOf(), 1);
  assert.throws(
    () => openFolder({ data, stores: ["postgres"] }),
    /holds a cluster with --store redis: leave --store out/,
  );

  const stores = ["redis", "redis", "postgres"];
  writeState(data, { ...state, stores, added: [{ region: null }] });
  assert.equal(formatOf(), 2);
  for (const wanted of [undefined, ["redis"], ["redis", "redis"]])
    assert.deepEqual(openFolder({ data, stores: wanted }).state.stores, stores);
  assert.throws(
    () => openFolder({ data, stores: ["redis", "postgres"] }),
    /holds a cluster with --store redis:/,
  );
});

test("a list of stores has one for each datacenter", () => {
  assert.throws(
    () => resolveSize({ stores: ["redis", "postgres"] }, null),
    /--store names 2 stores, but the number of datacenters is 3/,
  );
});

test("an unknown store is refused before anything is made, and a URL is not repeated", async (t) => {
  const data = join(temporaryFolder(t), "new");
  for (const words of [["--data", data], ["add"]]) {
    for (const store of ["mysql", "", "redis,", "postgres://epoxy:hunter2@127.0.0.1/epoxy"]) {
      const { code, stderr } = await runCli(["dev", ...words, "--store", store]);
      assert.deepEqual(
        [code, /--store must be redis or postgres/.test(stderr), stderr.includes("hunter2")],
        [2, true, false],
        stderr,
      );
    }
  }
  assert.equal(existsSync(data), false);
});

test("data of a PostgreSQL that is not installed is refused with the version that it needs", (t) => {
  const folder = temporaryFolder(t);
  mkdirSync(join(folder, "data"));
  writeFileSync(join(folder, "data", "PG_VERSION"), "99\n");
  assert.throws(
    () => postgresProgramsFor(folder),
    /PostgreSQL 99 is missing, and no other version opens .*EPOXY_POSTGRES_BIN/,
  );
});
