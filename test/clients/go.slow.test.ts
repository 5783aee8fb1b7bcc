/** The Go client's own checks and tests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { workFolder } from "../support/work-folder.ts";
import { goClient, withoutGo } from "./toolchains.ts";

test("the Go client passes its checks", { skip: withoutGo }, async (t) => {
  const { run } = workFolder(t);
  const check = (command: string) => run(`cd "${goClient}"; ${command}`);
  await t.test("gofmt", async () => assert.equal(await check("gofmt -l ."), ""));
  await t.test("go vet", () => check("go vet ./..."));
  // Go would reuse a cached result although the server has changed.
  await t.test("go test -race", () => check("go test -race -count=1 ./..."));
});
