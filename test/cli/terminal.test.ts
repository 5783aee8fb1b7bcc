/**
 * Terminal output: help with examples, suggestions, tables and progress; and the plain output for a
 * pipe.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { describe, test } from "node:test";
import type { Command } from "commander";
import { inJson } from "../../admin/formats/json-lines.ts";
import { escapeControls, quote, showShort, table } from "../../cli/output.ts";
import { launcher } from "../../cli/package-root.ts";
import { buildProgram } from "../../cli/program.ts";
import { createWaitLine } from "../../cli/wait-line.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { runCli, startStub } from "./api-stub.ts";

/** Those that do something, with the words that call them. */
function leaves(
  command: Command,
  words: readonly string[],
): { words: readonly string[]; command: Command }[] {
  const own = command.commands.flatMap((each) => leaves(each, [...words, each.name()]));
  // These have subcommands, and also run without one.
  const runsItself = ["dev", "lab"].includes(command.name());
  return own.length === 0 || runsItself ? [{ words, command }, ...own] : own;
}

function withDescendants(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withDescendants)];
}

function helpOf(command: Command): string {
  let text = "";
  command.configureOutput({ writeOut: (more) => (text += more) });
  command.outputHelp();
  return text;
}

describe("help", () => {
  const shown = leaves(buildProgram(), ["epoxy"]).filter(
    ({ words }) => words.at(-1) !== "demo" && words.at(-1) !== "help",
  );
  for (const { words, command } of shown) {
    test(`${words.join(" ")} says what it does, and has an example of itself`, () => {
      const text = helpOf(command);
      assert.ok(command.description().length > 10);
      const called = words.join(" ").replace("members list", "members");
      assert.match(
        text,
        new RegExp(`Examples?:\\n[\\s\\S]*\\bepoxy\\b[^\\n]*${called.slice("epoxy".length)}`),
        text,
      );
    });
  }
  test("begins with the examples, and fits 80 columns", () => {
    const text = helpOf(buildProgram().configureOutput({ getOutHelpWidth: () => 80 }));
    assert.deepEqual(text.match(/^[A-Z][\w ]+:$/gm).slice(0, 2), ["Examples:", "Keys:"]);
    for (const line of text.split("\n")) assert.ok(line.length <= 80, line);
  });
  test("gives each command one line, also in the lists of subcommands", () => {
    for (const parent of withDescendants(buildProgram())) {
      const text = helpOf(parent.configureOutput({ getOutHelpWidth: () => 80 }));
      for (const command of parent.commands.filter(({ _hidden }) => !_hidden))
        assert.match(
          text,
          new RegExp(`^(?=.{1,80}$) {2}${command.name()} {2,}\\S.*\\n(?! {3})`, "m"),
          `${parent.name()} ${command.name()} needs a short summary in cli/help.ts`,
        );
    }
  });
  test("has no remark in an example, since zsh would pass it on as arguments", () => {
    for (const command of withDescendants(buildProgram())) {
      const [, examples = ""] = /^Examples?:\n((?: {2}.*\n)+)/m.exec(helpOf(command)) ?? [];
      assert.doesNotMatch(examples, /\S {3}|\s#/);
    }
  });
  test("lists all the core commands", () => {
    const names = shown.map(({ words }) => words.slice(1).join(" "));
    const wanted =
      "put,get,del,cas,add,txn,list,watch,members list,members add,members remove,members replace,members set,members cancel";
    const more =
      "members takeover,status,instance,doctor,config check,backup,restore,completion,dev,server,worker,plan";
    for (const name of `${wanted},${more}`.split(","))
      assert.ok(names.includes(name), `${name} is missing`);
  });
});

describe("typing errors", () => {
  const cases = [
    { args: ["gte", "k"], suggests: /Did you mean get\?/ },
    {
      args: ["set", "k", "v"],
      suggests:
        /^error: unknown command 'set'\n\(Did you mean put\?\)\n\(epoxy --help explains\)$/m,
    },
    { args: ["constructor"], suggests: /^error: unknown command 'constructor'\n\(epoxy/ },
    { args: ["membres", "add"], suggests: /Did you mean members\?/ },
    { args: ["get", "k", "--jsno"], suggests: /Did you mean --json\?/ },
    { args: ["members", "remov", "3"], suggests: /Did you mean remove\?/ },
  ];
  for (const { args, suggests } of cases) {
    test(`epoxy ${args.join(" ")} suggests what may have been meant`, async () => {
      const { code, stderr } = await runCli(args);
      assert.equal(code, 2);
      assert.match(stderr, suggests);
    });
  }
});

test("a table has headers and columns on a terminal, and one tab-separated line for each row in a pipe", () => {
  const cases = [
    [1, "paris", "active"],
    [12, "x\ty", "joining"],
  ];
  assert.equal(
    table(["id", "name", "status"], cases, true),
    "ID  NAME   STATUS\n1   paris  active\n12  x\ty    joining",
  );
  assert.equal(table(["id", "name", "status"], cases, false), "1\tparis\tactive\n12\tx y\tjoining");
});

test("a table aligns wide characters, emoji and combining marks", () => {
  const rows = ["東京都", "👩‍👩‍👧", "e\u0301", "paris"].map((name) => [name, 1]);
  assert.deepEqual(table(["key", "version"], rows, true).split("\n"), [
    "KEY     VERSION",
    "東京都  1",
    "👩‍👩‍👧      1",
    "e\u0301       1",
    "paris   1",
  ]);
});

test("truncates a long value only on a terminal, and escapes its control characters", () => {
  assert.equal(showShort("a\x1b[2J\nb", true), "a\\x1b[2J\\x0ab");
  assert.equal(showShort("v".repeat(5_000), true), `${"v".repeat(120)}… (5000 characters)`);
  assert.equal(showShort({ base64: "/w==" }, true), "base64:/w==");
  assert.equal(showShort("v".repeat(5_000), false), "v".repeat(5_000));
  assert.equal(showShort("x\ndelete\tk", false), "x\\x0adelete\\x09k");
});

test("direction marks are escaped on a terminal, so that a key cannot pose as another", () => {
  assert.equal(escapeControls("gnp.\u202eexe \u2066a\u200f"), "gnp.\\u202eexe \\u2066a\\u200f");
  assert.equal(table(["key"], [["a\u202eb"]], true), "KEY\na\\u202eb");
});

test("control characters in untrusted text are escaped: in a table, in JSON and in quotes", () => {
  assert.equal(
    escapeControls("a\tb\r\n\x1b[31m\x9b2J\rc\x7f é"),
    "a\tb\r\n\\x1b[31m\\x9b2J\\x0dc\\x7f é",
  );
  assert.equal(table(["api"], [["http://a/\x1b[2J"]], true), "API\nhttp://a/\\x1b[2J");
  assert.equal(table(["api"], [["http://a/\x1b[2J"]], false), "http://a/\x1b[2J");
  assert.equal(quote("\x1b\x9b"), '"\\u001b\\u009b"');
  assert.deepEqual(JSON.parse(inJson({ "\x9b": "\x1b\x7f" })), { "\x9b": "\x1b\x7f" });
});

test("escapes control characters in a server's error", async (t) => {
  const stub = await startStub(() => ({
    status: 400,
    body: { error: { code: "badRequest", message: "no\x1b[31mred\x9b" } },
  }));
  t.after(() => stub.close());
  assert.equal(
    (await runCli(["--api", stub.url, "get", "k"])).stderr,
    "epoxy: no\\x1b[31mred\\x9b\n",
  );
});

test("a listing of several pages has one head, and its columns never get narrower", async (t) => {
  const pages = [["long-key"], [], ["k"]].map((keys) =>
    keys.map((key) => ({ key, version: 1, value: "v" })),
  );
  const stub = await startStub(() => ({
    status: 200,
    body: { entries: pages.shift(), cursor: pages.length > 0 ? "next" : null },
  }));
  t.after(() => stub.close());
  const { stdout } = await runCli(["--api", stub.url, "list", "--contains", "v"], {
    isTerminal: true,
  });
  assert.equal(stdout, "KEY       VERSION  VALUE\nlong-key  1        v\nk         1        v\n");
});

test("only a count of 1 takes the singular, and its digits are not grouped", () => {
  assert.deepEqual(
    [0, 1, 1_001].map((count) => quantity(count, "key")),
    ["0 keys", "1 key", "1001 keys"],
  );
  assert.deepEqual(
    [1, 2].map((count) => quantity(count, "key was", "keys were")),
    ["1 key was", "2 keys were"],
  );
});

test("progress rewrites one line on a terminal, and prints a line for each update in a pipe", () => {
  const said = (isTTY: boolean): string => {
    let text = "";
    const line = createWaitLine({ write: (more) => (text += more), isTTY, columns: 20 }, () => 0);
    line.say("learning");
    line.say("activating a long while");
    line.done();
    return text;
  };
  assert.equal(said(true), "\r\x1b[2K0 s  learning\r\x1b[2K0 s  activating a l\n");
  assert.equal(said(false), "learning\nactivating a long while\n");
});

test("progress prints nothing before its first update", (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  let text = "";
  const line = createWaitLine({ write: (more) => (text += more), isTTY: true, columns: 0 });
  t.mock.timers.tick(1_000);
  assert.equal(text, "");
  line.say("learning");
  assert.match(text, /learning$/);
  line.done();
});

test("a closed pipe does not hide an unmet condition", async (t) => {
  const unmet = { ok: false, error: "expectedValueDoesNotMatch", current: "x", version: 5 };
  const stub = await startStub(() => ({
    status: 200,
    body: { instance: "1.7", path: "fast", results: [unmet] },
  }));
  t.after(() => stub.close());
  const args = ["--api", stub.url, "cas", "k", "--version", "4", "--value", "b", "--json"];
  const child = spawn(process.execPath, [launcher, ...args], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  child.stdout.destroy();
  assert.deepEqual(await once(child, "exit"), [3, null]);
});
