/**
 * Which of several installed versions opens a folder. Scripts that print a version stand in for
 * them.
 */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { postgresProgramsFor } from "../../../cli/dev/postgres-files.ts";
import { redisProgramFor } from "../../../cli/dev/redis-program.ts";
import { temporalProgramFor } from "../../../cli/dev/temporal-program.ts";
import { findTemporal, postgresPrograms } from "../../../scripts/tools.mjs";
import { temporaryFolder } from "../../support/dev-process.ts";

/** A machine with the folders `first` and `second` on PATH, and the cache `epoxy`. */
function newMachine(t: TestContext) {
  const folder = realpathSync(temporaryFolder(t));
  chmodSync(folder, 0o755);
  const variables = {
    PATH: `${folder}/first:${folder}/second`,
    XDG_CACHE_HOME: folder,
    TEMPORAL_CLI: "",
    EPOXY_POSTGRES_BIN: "",
  };
  const before = { ...process.env };
  Object.assign(process.env, variables);
  t.after(() => {
    for (const name of Object.keys(variables)) delete process.env[name];
    Object.assign(process.env, before);
  });
  function write(name: string, text: string): string {
    const path = join(folder, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode: 0o755, encoding: "latin1" });
    return path;
  }
  const install = (name: string, version: string) => write(name, `#!/bin/sh\necho '${version}'\n`);
  function writeBase(header: string): void {
    write(
      "appendonlydir/appendonly.aof.manifest",
      "file appendonly.aof.2.base.rdb seq 2 type b\nfile appendonly.aof.2.incr.aof seq 2 type i\n",
    );
    write("appendonlydir/appendonly.aof.2.base.rdb", header);
  }
  return { folder, write, install, writeBase };
}

for (const [header, unfit, fit, needed] of [
  [
    "VALKEY080\xfa\nvalkey-ver\x059.1.0",
    "Redis server v=7.0.15",
    "Valkey server v=9.0.7",
    "Valkey 9.0 or newer",
  ],
  [
    "VALKEY080\xfa\nvalkey-ver\x059.1.0",
    "Valkey server v=8.1.1",
    "Valkey server v=10.0.0",
    "Valkey 9.0 or newer",
  ],
  [
    "REDIS0010\xfa\tredis-ver\x067.0.15",
    "Redis server v=6.2.6",
    "Valkey server v=9.1.0",
    "Redis 7.0 or newer, or Valkey 7.2 or newer",
  ],
  [
    "REDIS0011\xfa\nvalkey-ver\x058.1.1",
    "Redis server v=7.0.15",
    "Server v=7.2.5",
    "Redis 7.2 or newer, or Valkey 7.2 or newer",
  ],
  [
    "REDIS0012\xfa\tredis-ver\x058.0.2",
    "Valkey server v=9.1.0",
    "Redis server v=7.4.0",
    "Redis 7.4 or newer",
  ],
  [
    "REDIS0099\xfa\tredis-ver\x0620.4.1",
    "Redis server v=20.2.0",
    "Redis server v=20.4.0",
    "Redis 20.4 or newer",
  ],
]) {
  test(`data in ${header.slice(0, 9)} gets ${fit} and not ${unfit}, or the version that it needs is named`, (t) => {
    const { folder, install, writeBase } = newMachine(t);
    writeBase(header);
    const other = install("first/redis-server", unfit);
    assert.throws(
      () => redisProgramFor(folder),
      ({ message }) => message.includes(`needs ${needed}:`) && message.includes(other),
    );
    for (const name of ["epoxy/bin/valkey-server", "second/redis-server"]) {
      const program = install(name, fit);
      assert.equal(redisProgramFor(folder), program);
    }
  });
}

test("a new folder, and one with a corrupt header, get the preferred Redis", (t) => {
  const { folder, install, writeBase } = newMachine(t);
  install("epoxy/bin/valkey-server", "Valkey server v=9.1.0");
  const preferred = install("first/redis-server", "Redis server v=7.0.15");
  assert.equal(redisProgramFor(folder), preferred);
  writeBase("VALK");
  assert.equal(redisProgramFor(folder), preferred);
});

test("data keeps its major version of PostgreSQL when another one comes first on PATH", (t) => {
  const { folder, install, write } = newMachine(t);
  for (const name of postgresPrograms) {
    install(`first/${name}`, `${name} (PostgreSQL) 18.1`);
    install(`second/${name}`, `${name} (PostgreSQL) 16.4`);
  }
  assert.equal(postgresProgramsFor(folder), join(folder, "first"));
  write("data/PG_VERSION", "16\n");
  assert.equal(postgresProgramsFor(folder), join(folder, "second"));
});

const older = "1.5.1 (Server 1.29.1, UI 2.42.1)";
const newer = "0.0.0-DEV (Server 1.31.0, UI 2.49.1)";

for (const [file, text] of Object.entries({
  "temporal.version": `temporal version ${older}\n`,
  "logs/temporal.log": `CLI ${older}\n\nTemporal CLI ${newer}\n`,
})) {
  test(`a database keeps the Temporal that ${file} names, or a warning names it, until the database is deleted`, (t) => {
    const { folder, install, write } = newMachine(t);
    const warnings: string[] = [];
    const choose = () =>
      temporalProgramFor(folder, findTemporal(), (warning) => warnings.push(warning));
    write(file, text);
    const database = write("temporal.db", "");
    const preferred = install("first/temporal", `temporal version ${newer}`);
    assert.equal(choose(), preferred);
    assert.match(warnings.pop(), /set TEMPORAL_CLI to a CLI with Server 1\.29,/);

    const cached = install("epoxy/bin/temporal", `temporal version ${older}`);
    assert.equal(choose(), cached);

    rmSync(database);
    assert.equal(choose(), preferred);
    write("temporal.db", "");
    assert.deepEqual([choose(), warnings], [preferred, []]);
  });
}
