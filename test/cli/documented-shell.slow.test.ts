/**
 * Every shell block of the repository's pages means the same in an interactive zsh as in a bash
 * script. No program runs here: both shells only record the commands with their arguments. Other
 * tests run the blocks.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { onPath } from "../../scripts/tools.mjs";
import { temporaryFolder } from "../support/dev-process.ts";
import { allPages, blocksOf, repository } from "../support/doc-blocks.ts";
import { maskQuoted } from "../support/shell-text.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { paste, withoutZsh } from "../support/zsh.ts";

const bash = onPath("bash");
const isBashTooOld = spawnSync(bash, ["-c", "(( BASH_VERSINFO < 4 ))"]).status === 0;
const skip = withoutZsh || (isBashTooOld && "needs bash 4, for command_not_found_handle");

/** These read the terminal or run until Ctrl-C, so the lines after them are lost. */
const READERS = [
  "ssh *",
  "sudo *",
  "psql *",
  "docker compose exec *",
  "docker compose run *",
  "npm start *",
  "*epoxy* dev -*",
  "*epoxy* dev ",
  "*epoxy start *",
  "*epoxy watch *",
];

/** The last command of a block may read its input, and in a loop it does so several times. */
const STOP = ": the end of the block";
const STOPS = `\n${STOP}`.repeat(20);

/**
 * The stand-in for every program. It prints two words, so that a block which relies on word
 * splitting differs. The restricted mode of both shells refuses a program with a slash in its name,
 * and a redirection to a file.
 */
const STAND_INS = String.raw`exec 3>>calls; STOP='${STOP}'
record() { local call="$(printf '[%s]' "$@")"; printf '%s\n' "${"$"}{call//$'\n'/ }" >&3; }
stand_in() {
  record "$@"; printf 'two words\n'
  case "$* " in ${READERS.map((each) => each.replaceAll(" ", "\\ ")).join("|")}) while read -r line; do [ "$line" != "$STOP" ] || break; done;; esac
}
command_not_found_handle() { stand_in "$@"; }
command_not_found_handler() { stand_in "$@"; }
${["cd", ".", "source", "echo", "kill"].map((name) => `function ${name} { record ${name} "$@"; }`).join("\n")}
PATH=$PWD/none`;

/** The block without its files. A glob in an installed release must match files of the checkout. */
function harmless(text: string): string {
  const redirections = [...maskQuoted(text).matchAll(/\d?>>? *[^\s;|&()]+|(?<!<)< *[^\s;|&()<]+/g)];
  return redirections
    .reduceRight(
      (rest, { 0: found, index }) =>
        `${rest.slice(0, index)}${found.startsWith("<") ? "</dev/null" : ""}${rest.slice(index + found.length)}`,
      text,
    )
    .replaceAll("/opt/epoxy/", "epoxy/");
}

function createComparison(t: TestContext) {
  const cwd = temporaryFolder(t);
  symlinkSync(repository, join(cwd, "epoxy"));
  async function callsOf(run: () => unknown): Promise<string[]> {
    writeFileSync(join(cwd, "calls"), "");
    await run();
    // The commands of a pipeline run in any order.
    return readFileSync(join(cwd, "calls"), "utf8").split("\n").sort();
  }
  return async (text: string): Promise<void> => {
    // An earlier block or the reader sets these.
    const variables = [...text.matchAll(/\$\{?([A-Z_]+)\b/g)].map(([, name]) => [name, "value"]);
    const env = { ...Object.fromEntries(variables), HOME: cwd, LC_ALL: "C" };
    const script = `${STAND_INS}\nset -r\n${harmless(text).trimEnd()}${STOPS}`;
    // SIGPIPE may end a stand-in whose successor in a pipeline has already exited.
    const inZsh = await callsOf(() => paste(`unsetopt pipe_fail\n${script}`, { cwd, env }));
    const inBash = await callsOf(() =>
      spawnSync(bash, ["-c", `${script}\nwait`], {
        cwd,
        env,
        stdio: ["ignore", "pipe", "ignore"],
        timeout: hangTimeoutMs,
      }),
    );
    assert.deepEqual(inZsh, inBash);
  };
}

test("the comparison finds each way in which a pasted block goes wrong", { skip }, async (t) => {
  const compare = createComparison(t);
  await compare(`for dc in a b; do scp 'x?' "\${dc}:secrets" > /file; done\nssh a true`);
  for (const [text, fault] of [
    ["npm start # a remark", /\[#\]\[a\]\[remark\]/],
    ["curl http://host/v1/kv?prefix=a", /no matches found/],
    ["helm --set list[0]=a", /no matches found/],
    ['epoxy put key "hello!there"', /event not found/],
    ["dc=paris; scp file $dc:epoxy/", /\[paris:epoxy\/\]/],
    ["flags=$(cat flags); epoxy $flags", /\[two words\]/],
    ["ssh paris true\nepoxy status", /\[epoxy\]\[status\]/],
  ])
    await assert.rejects(compare(text), fault, text);
});

for (const page of allPages) {
  const blocks = blocksOf(page).filter(({ language }) => language === "sh");
  if (blocks.length === 0) continue;
  test(`${page} can be pasted into zsh`, { skip }, async (t) => {
    const compare = createComparison(t);
    for (const { line, text } of blocks)
      await compare(text).catch(({ message }) => assert.fail(`${page}:${line}: ${message}`));
  });
}
