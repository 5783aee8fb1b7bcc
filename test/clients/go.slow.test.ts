/** The Go client's own checks and tests, and a program of an earlier release. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runDev } from "../support/dev-process.ts";
import { workFolder } from "../support/work-folder.ts";
import { goClient, goPrograms, withoutGo } from "./toolchains.ts";

test("the Go client passes its checks", { skip: withoutGo }, async (t) => {
  const { run } = workFolder(t);
  const check = (command: string) => run(`cd "${goClient}"; ${command}`);
  await t.test("gofmt", async () => assert.equal(await check("gofmt -l ."), ""));
  await t.test("go vet", () => check("go vet ./..."));
  // Go would reuse a cached result although the server has changed.
  await t.test("go test -race", () => check("go test -race -count=1 ./..."));
});

test("a Go program of 0.6.0 still compiles and runs", { skip: withoutGo }, async (t) => {
  const dev = runDev(t, 0, ["--memory", "--json"]);
  await dev.untilPrinted(/\n/);
  const { api } = JSON.parse(dev.output.stdout).datacenters[0];
  const printed = await workFolder(t).run(`go mod init example
    go mod edit -require epoxy.example/epoxy@v0.0.0 -replace "epoxy.example/epoxy=${goClient}"
    cp "${goPrograms}/program-of-0-6-0.go" main.go
    go run . ${api}`);
  assert.equal(printed, "done\n");
});
