/** Every command and flag that a document, a help text or a unit file shows exists. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, test } from "node:test";
import { type Command, CommanderError } from "commander";
import { buildProgram } from "../../cli/program.ts";
import {
  allPages,
  blocksOf,
  commandsOf,
  docPages,
  spansOf,
  textOf,
} from "../support/doc-blocks.ts";
import { commentsOf, npxFault } from "../support/shell-text.ts";

/** These pages describe only the `epoxy` command. The others also mention the flags of scripts. */
const manual = [
  "README.md",
  "SECURITY.md",
  ...docPages.filter((page) => page !== "docs/releasing.md"),
];
const pages = [
  ...manual,
  "ARCHITECTURE.md",
  "CONTRIBUTING.md",
  "deploy/README.md",
  "docs/releasing.md",
  "spec/STATUS.md",
  "examples/reservations/README.md",
  "test/README.md",
  "test/faults/torture/README.md",
];
const shellBlocks = allPages
  .flatMap(blocksOf)
  .filter(({ language }) => /^(sh|bash|zsh|shell)$/.test(language));
const { scripts } = JSON.parse(textOf("package.json")) as { scripts: Record<string, string> };
/** A sentence may name a command without its required arguments. */
const mayBeLeftOut = [
  "commander.missingArgument",
  "commander.missingMandatoryOptionValue",
  "commander.optionMissingArgument",
  "commander.help",
];

describe("the documents", () => {
  for (const page of pages) {
    test(page, () => {
      const inBlocks = blocksOf(page)
        .filter(({ language }) => language === "sh")
        .flatMap(({ line, text }) => complaintsOf(`${page}:${line}`, text, []));
      const inSentences = spansOf(page)
        .filter((span) => /^(npx |npm |epoxy |node cli\/epoxy\.mjs )/.test(span))
        .flatMap((span) => complaintsOf(page, span.replaceAll("…", ""), mayBeLeftOut));
      assert.deepEqual([...inBlocks, ...inSentences], []);
    });
  }

  test("mention only flags that exist", () => {
    const known = new Set(
      everyCommand(buildProgram()).flatMap(({ options }) =>
        options.map(({ long }) => long as string),
      ),
    );
    // The manual also names flags of V8, in the form `--name=value`.
    const v8Options = spawnSync(process.execPath, ["--v8-options"], { encoding: "utf8" }).stdout;
    const isV8Flag = (span) =>
      span.includes("=") && v8Options.includes(`  ${span.split("=")[0]} (`);
    const unknown = manual.flatMap((page) =>
      spansOf(page)
        .filter(
          (span) =>
            /^--[a-z]/.test(span) && !isV8Flag(span) && !known.has(span.split(" ", 1)[0] ?? ""),
        )
        .map((span) => `${page}: ${span}`),
    );
    assert.deepEqual(unknown, []);
  });

  test("have no comment in a shell block, because an interactive zsh takes it for arguments", () => {
    assert.deepEqual(commentsOf(`a 'b # c' "d # e" f#g <<EOF\n# h\nEOF\ni # it's\n# j`), [
      "# it's",
      "# j",
    ]);
    const found = shellBlocks.flatMap(({ page, line, text }) =>
      commentsOf(text).map((comment) => `${page}:${line}: ${comment}`),
    );
    assert.deepEqual(
      found,
      [],
      `Move remarks into sentences, and output into "text output":\n${found.join("\n")}`,
    );
  });

  test("have no npx command that can download a package, or that loses its options", () => {
    const lines = [
      ...shellBlocks.flatMap(({ page, text }) => text.split("\n").map((line) => [page, line])),
      ...allPages.flatMap((page) => spansOf(page).map((span) => [page, span])),
    ];
    const found = lines.flatMap(([page, line]) =>
      commandsOf(line).flatMap((words) => {
        const fault = npxFault(words);
        return fault === null ? [] : [`${page}: ${line}: ${fault}`];
      }),
    );
    assert.deepEqual(found, []);
  });

  test("have syntactically valid shell and JSON blocks", () => {
    for (const { page, line, language, text } of pages.flatMap(blocksOf)) {
      if (language === "json") JSON.parse(text);
      if (language !== "sh") continue;
      const { status, stderr } = spawnSync("bash", ["-n"], { input: text, encoding: "utf8" });
      assert.equal(status, 0, `${page}:${line}: ${stderr}`);
    }
  });
});

test("every command's help has a valid example", () => {
  for (const command of everyCommand(buildProgram()).filter((each) => each.name() !== "demo")) {
    let help = "";
    command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
    const examples = help
      .slice(help.indexOf("\nExample"))
      .split("\n")
      .filter((line) => line.startsWith("  "))
      // An example's description follows it after several spaces.
      .map((line) => line.trim().split(/ {3,}/, 1)[0] as string);
    if (command.commands.length === 0)
      assert.ok(/\nExamples?:/.test(help), `${command.name()} has no example`);
    assert.deepEqual(complaintsOf(command.name(), examples.join("\n"), []), []);
    assert.deepEqual(commentsOf(examples.join("\n")), [], command.name());
  }
});

test("the unit files run valid commands", () => {
  const units = ["epoxy", "epoxy-server", "epoxy-worker"].map((name) =>
    textOf(`deploy/systemd/${name}.service`),
  );
  const started = units.map((unit) => /^ExecStart=(.*)$/m.exec(unit)?.[1] ?? "");
  assert.deepEqual(started, ["epoxy start", "epoxy server", "epoxy worker"]);
  assert.deepEqual(complaintsOf("deploy", started.join("\n"), []), []);
});

/** Thrown once the arguments have been parsed, so that the command's action does not run. */
class Understood extends Error {}

/** Validates each command with the real argument parser. */
function complaintsOf(where: string, text: string, forgiven: readonly string[]): string[] {
  return text
    .replaceAll("\\\n", " ")
    .split("\n")
    .flatMap(commandsOf)
    .flatMap((words) => {
      const complaint = npxFault(words) ?? complaintOf(withoutLauncher(words), forgiven);
      return complaint === null ? [] : [`${where}: ${words.join(" ")}: ${complaint}`];
    });
}

function withoutLauncher(words: readonly string[]): readonly string[] {
  if (words[0] === "node" && words[1] === "cli/epoxy.mjs") return ["epoxy", ...words.slice(2)];
  return words[0] === "npx" ? words.slice(words[2] === "--" ? 3 : 2) : words;
}

function complaintOf(
  [name, ...words]: readonly string[],
  forgiven: readonly string[],
): string | null {
  if (name === "npm" && words[0] === "run")
    return words[1] !== undefined && words[1] in scripts ? null : "there is no such script";
  if (name !== "epoxy") return null;
  const program = buildProgram();
  for (const command of everyCommand(program))
    command
      .exitOverride()
      .configureOutput({ writeOut: () => undefined, writeErr: () => undefined });
  program.hook("preAction", (_, { args, registeredArguments }) => {
    const takesMore = registeredArguments.at(-1)?.variadic === true;
    throw new Understood(
      args.length > registeredArguments.length && !takesMore ? "too many arguments" : "",
    );
  });
  try {
    program.parse(words, { from: "user" });
  } catch (error) {
    if (error instanceof Understood) return error.message === "" ? null : error.message;
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode !== 0 && !forgiven.includes(error.code)) return error.message;
  }
  return null;
}

function everyCommand(command: Command): Command[] {
  return [command, ...command.commands.flatMap(everyCommand)];
}
