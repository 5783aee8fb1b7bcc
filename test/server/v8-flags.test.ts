/** Runs the flags on the Node of this test. `npm run test:node` covers the other versions. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { transformSync } from "esbuild";

const textOf = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
// Without a loader, whose thread would add its own collections to the trace.
const { code } = transformSync(textOf("server/v8-flags.ts"), { loader: "ts" });
const module = `data:text/javascript;base64,${Buffer.from(code).toString("base64")}`;
const OLD_MIB = 4096;
const largeHeap = `--max-old-space-size=${OLD_MIB}`;

function node(flags, NODE_OPTIONS, script) {
  const input = `import { getHeapStatistics } from "node:v8"; import { limitHeapGrowth, optimizeSooner, v8FlagsOf } from "${module}"; ${script}`;
  const { stdout, stderr, status } = spawnSync(
    process.execPath,
    [...flags, "--input-type=module"],
    {
      input,
      encoding: "utf8",
      env: { ...process.env, NODE_OPTIONS },
    },
  );
  assert.deepEqual([status, stderr], [0, ""]);
  return stdout;
}

const flagsOf = (role, flags, options) => [
  ...flags,
  ...JSON.parse(node(flags, options, `console.log(JSON.stringify(v8FlagsOf("${role}")))`)),
];
const semiSpaceMiB = (flags, options) =>
  (node(flags, options, "console.log(String(getHeapStatistics().heap_size_limit))") / 2 ** 20 -
    OLD_MIB) /
  3;

/** The factor by which V8 lets a heap of about 40 MB grow before the next full collection. */
function growth(flags, options, script = "") {
  const trace = node(
    [...flags, "--expose-gc", "--trace-gc-verbose"],
    options,
    `${script}; globalThis.live = new Array(5e6).fill(0); gc()`,
  );
  const [, size, limit] = [
    ...trace.matchAll(/\[HeapController\] Limit: old size: (\d+) KB, new limit: (\d+) KB/g),
  ].at(-1);
  return limit / size;
}

/** The calls after which Maglev has compiled a new function. */
function callsUntilMaglev(flags, script) {
  const count = `
    const sum = (record) => record.a + record.b;
    let calls = 0;
    for (; calls < 10_000 && !%ActiveTierIsMaglev(sum); calls++) sum({ a: calls, b: 1 });
    console.log(String(calls));`;
  const exact = ["--allow-natives-syntax", "--no-concurrent-recompilation", "--no-use-osr"];
  return Number(node([...flags, ...exact], "", `${script}; ${count}`));
}

test("a supervised server and worker have small young generations, as have those of the separate systemd units", () => {
  for (const role of ["server", "worker"]) {
    assert.ok(semiSpaceMiB(flagsOf(role, [], largeHeap), largeHeap) <= 16, role);
    const [, options] = /^Environment=NODE_OPTIONS=(.*)/m.exec(
      textOf(`deploy/systemd/epoxy-${role}.service`),
    );
    assert.equal(semiSpaceMiB([largeHeap], options), 16);
  }
});

test("a server's heap grows to twice its live size, with and without a supervisor", () => {
  assert.equal(Math.round(growth(flagsOf("server", [], largeHeap), largeHeap)), 2);
  assert.equal(Math.round(growth([], largeHeap, "limitHeapGrowth()")), 2);
});

test("the user's own flags win, on the command line and in NODE_OPTIONS", () => {
  const options = `${largeHeap} --max_semi_space_size=32`;
  assert.equal(semiSpaceMiB(flagsOf("worker", [], options), options), 32);
  assert.equal(
    Math.round(
      growth(
        flagsOf("server", ["--heap-growing-percent=200"], largeHeap),
        largeHeap,
        "limitHeapGrowth()",
      ),
    ),
    3,
  );
  const sizes = ["--max-heap-size=1100", "--max-old-space-size=1000"];
  assert.deepEqual(flagsOf("worker", sizes, ""), sizes);
});

const withoutMaglev =
  Number.parseInt(process.versions.node, 10) < 24 && "Maglev is off before Node 24";

test("a server compiles a function after at most half as many calls", {
  skip: withoutMaglev,
}, () => {
  const [byDefault, sooner] = ["", "optimizeSooner()"].map((each) => callsUntilMaglev([], each));
  assert.ok(sooner <= byDefault / 2, `after ${sooner} calls, and by default after ${byDefault}`);
});

test("the user's own threshold of Maglev wins", { skip: withoutMaglev }, () => {
  assert.ok(callsUntilMaglev(["--invocation-count-for-maglev=2000"], "optimizeSooner()") > 1_000);
});

test("no Node gets a flag that it lacks, of which V8 would complain", () => {
  assert.equal(node([], largeHeap, "limitHeapGrowth(); optimizeSooner()"), "");
});

test("a small heap keeps the defaults of V8", () => {
  assert.deepEqual(flagsOf("server", [], "--max-old-space-size=256"), []);
});
