/** The linters of all Go code, the Go client's tests, and a program of the previous release. */
import assert from "node:assert/strict";
import { posix } from "node:path";
import { test } from "node:test";
import { root } from "../../scripts/setup/run.mjs";
import { checkoutFiles } from "../support/checkout-files.ts";
import { runDev } from "../support/dev-process.ts";
import { workFolder } from "../support/work-folder.ts";
import { goClient, goPrograms, withoutGo } from "./toolchains.ts";

/** `go vet` needs a program's dependencies, so these are vetted by the tests that have them. */
const vettedElsewhere = [
  // test/cluster/etcd-comparison.slow.test.ts, since compiling etcd's client takes minutes.
  "bench/etcd/go/",
  // test/generators/main.ts, which generates the packages that they import.
  "test/generators/programs/oapi-codegen.go",
  "test/generators/programs/openapi-generator.go",
  // The last test of this file.
  "test/clients/go-programs/program-of-0-7-0.go",
];

test("all Go code passes the linters", { skip: withoutGo }, async (t) => {
  const { run } = workFolder(t);
  const files = checkoutFiles().filter((path) => path.endsWith(".go"));
  await t.test("gofmt", async () =>
    assert.equal(await run(`cd "${root}"; gofmt -l "${files.join('" "')}"`), ""),
  );
  const packages = files
    .filter((path) => !vettedElsewhere.some((prefix) => path.startsWith(prefix)))
    .map((path) => posix.dirname(path));
  assert.ok(packages.includes("clients/go"));
  // This also fails for a file that is in no module.
  for (const folder of new Set(packages))
    await t.test(`go vet in ${folder}`, () => run(`cd "${root}/${folder}"; go vet .`));
});

test("the Go client passes its tests", { skip: withoutGo }, async (t) => {
  // Go would reuse a cached result although the server has changed.
  await workFolder(t).run(`cd "${goClient}"; go test -race -count=1 ./...`);
});

test("a Go program of 0.7.0 still compiles and runs", { skip: withoutGo }, async (t) => {
  const dev = runDev(t, 0, ["--memory", "--json"]);
  await dev.untilPrinted(/\n/);
  const { api } = JSON.parse(dev.output.stdout).datacenters[0];
  // The program leaves out the names of fields on purpose.
  const printed = await workFolder(t).run(`go mod init example
    go mod edit -require epoxy.example/epoxy@v0.0.0 -replace "epoxy.example/epoxy=${goClient}"
    cp "${goPrograms}/program-of-0-7-0.go" main.go
    go vet -composites=false .
    go run . ${api}`);
  assert.equal(printed, "done\n");
});
