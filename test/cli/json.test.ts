/** With `--json`, a command prints one document, whether it succeeds or fails. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "commander";
import { buildProgram } from "../../cli/program.ts";
import { runCli, startStub } from "./api-stub.ts";
import { virtualCli } from "./virtual-cli.ts";

function pathsWithJson(parent: Command): string[] {
  return parent.commands.flatMap((command) => [
    ...(command.options.some(({ long }) => long === "--json") ? [command.name()] : []),
    ...pathsWithJson(command).map((path) => `${command.name()} ${path}`),
  ]);
}

test("every command prints a usage error as a document, except those that stream events", async () => {
  const paths = pathsWithJson(buildProgram());
  assert.ok(paths.includes("lease renew"));
  for (const path of paths) {
    const { code, stdout } = await runCli([...path.split(" "), "--json", "--no-such-option"]);
    assert.equal(code, 2, path);
    if (path === "dev" || path === "watch") assert.equal(stdout, "", path);
    else assert.equal(JSON.parse(stdout).error.code, "usage", path);
  }
});

test("results and failures are one document each, with the exit code of the plain command", async (t) => {
  const { run } = await virtualCli(t);
  const cases = {
    0: [
      "put k v",
      "get k",
      "add n 1",
      "list",
      "list --deleted",
      "del none",
      "del x/ --prefix",
      "cp k c",
      "import - --allow empty",
      "lock-status k",
      "lease list",
    ],
    1: ["import /none/file", "add k 1", "health --timeout never"],
    2: [
      "txn -",
      "get k --read stale",
      "put k v --ttl 1",
      "compact",
      "gte",
      "restore f",
      "config check --name ?",
      "members set -",
    ],
    3: [
      "get none",
      "import -",
      "put k v --if-absent",
      "cas k --absent --value v",
      "mv none other",
      "cp k n",
      "undelete never",
    ],
  };
  for (const [expected, lines] of Object.entries(cases))
    for (const words of lines) {
      const { code, stdout, stderr } = await run(`${words} --json`);
      assert.deepEqual(
        [code, (await run(words)).code],
        [Number(expected), code],
        `${words}: ${stderr}`,
      );
      assert.doesNotThrow(() => JSON.parse(stdout), words);
    }
});

test("renewing and revoking a lease print whether it existed", async (t) => {
  const { run } = await virtualCli(t);
  const { id } = JSON.parse((await run("lease grant 600 --json")).stdout);
  for (const [verb, expected, fields] of [
    ["renew", 0, { renewed: true }],
    ["revoke", 0, { revoked: true }],
    ["renew", 3, { renewed: false }],
    ["revoke", 3, { revoked: false }],
  ] as const) {
    const { code, stdout } = await run(`lease ${verb} ${id} --json`);
    assert.deepEqual([code, JSON.parse(stdout)], [expected, { id, ...fields }]);
  }
});

test("a backup that cannot be written prints the cause as a document", async (t) => {
  const stub = await startStub(() => ({ status: 200, body: "" }));
  t.after(() => stub.close());
  const { code, stdout } = await runCli(["backup", "/none/file", "--json", "--api", stub.url]);
  assert.equal(code, 1);
  assert.match(JSON.parse(stdout).error.message, /\/none\/file cannot be written/);
});

test("--json counts before the name of a command, but not among the arguments of another program", async () => {
  assert.equal(
    JSON.parse((await runCli(["--json", "config", "check", "--name", "lima"])).stdout).name,
    "lima",
  );
  for (const words of ["lock --no-such-option k report --json", "put -- --json"]) {
    const { code, stdout } = await runCli(words.split(" "));
    assert.deepEqual([code, stdout], [2, ""], words);
  }
});

test("a list that fails part way cannot be taken for complete, and ends with its error", async (t) => {
  const page = {
    status: 200,
    body: { entries: [{ key: "a", value: "1", version: 1 }], cursor: "61" },
  };
  const refusal = {
    status: 401,
    body: { error: { code: "unauthenticated", message: "the token is not known" } },
  };
  const stub = await startStub(({ url }) => (url.includes("cursor") ? refusal : page));
  t.after(() => stub.close());
  const [list, error] = (await runCli(["list", "--json", "--api", stub.url])).stdout.split("\n");
  assert.throws(() => JSON.parse(list), SyntaxError);
  assert.deepEqual(JSON.parse(error), refusal.body);
});
