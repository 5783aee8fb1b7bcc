/**
 * Shell completion, tested in a real bash, and in zsh if it is installed. The other scripts are
 * only inspected.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { describe, test } from "node:test";
import { runCli } from "./api-stub.ts";

const scriptFor = async (shell: string) => (await runCli(["completion", shell])).stdout;

describe("completion", () => {
  const cases: readonly {
    readonly words: readonly string[];
    readonly offers: readonly string[];
    readonly not?: string;
  }[] = [
    { words: ["epoxy", "ba"], offers: ["backup"] },
    { words: ["epoxy", "members", ""], offers: ["add", "remove", "takeover"], not: "put" },
    { words: ["epoxy", "members", "add", "--p"], offers: ["--peer-url"] },
    { words: ["epoxy", "get", "key", "--re"], offers: ["--read"] },
    { words: ["epoxy", "members", "remove", ""], offers: ["paris", "tokyo"], not: "active" },
    { words: ["epoxy", "members", "replace", "--p"], offers: ["--peer-url"], not: "paris" },
  ];
  /** A stub for the command, which the scripts run to list the datacenters. */
  const members =
    "epoxy() { [ \"$1 $2\" = 'members list' ] && printf '1\\tparis\\tactive\\n2\\ttokyo\\tactive\\n'; }";
  test("bash completes partial command lines", async () => {
    const script = await scriptFor("bash");
    for (const { words, offers, not } of cases) {
      const snippet = `COMP_WORDS=(${words.map((word) => `'${word}'`).join(" ")}); COMP_CWORD=${words.length - 1}; _epoxy; echo "\${COMPREPLY[@]}"`;
      const offered = execFileSync("bash", ["-c", `${members}\n${script}\n${snippet}`], {
        encoding: "utf8",
      })
        .trim()
        .split(" ");
      for (const each of offers)
        assert.ok(offered.includes(each), `${words.join(" ")} offers ${offered.join(" ")}`);
      if (not !== undefined) assert.ok(!offered.includes(not));
    }
  });

  const zsh = spawnSync("zsh", ["--version"]).status === 0;
  test("zsh completes partial command lines", {
    skip: zsh ? false : "zsh is missing: npm run setup -- --test-tools installs it",
  }, async () => {
    const script = await scriptFor("zsh");
    // Outside of a line editor the builtins of completion are not there: this one says what it
    // would offer.
    const stubs = `compdef() { :; }; _files() { :; }; _describe() { local list="$@[-1]"; print -rl -- "\${(@P)list}"; }`;
    for (const { words, offers, not } of cases) {
      const snippet = `words=(${words.map((word) => `'${word}'`).join(" ")}); CURRENT=${words.length}; PREFIX='${words.at(-1)}'; _epoxy`;
      const offered = execFileSync(
        "zsh",
        ["-f", "-c", `${stubs}\n${members}\n${script}\n${snippet}`],
        { encoding: "utf8" },
      )
        .trim()
        .split("\n")
        .map((text) => text.split(":", 1)[0] ?? "");
      for (const each of offers)
        assert.ok(offered.includes(each), `${words.join(" ")} offers ${offered.join(" ")}`);
      if (not !== undefined) assert.ok(!offered.includes(not));
    }
  });

  test("the zsh and fish scripts have descriptions of the commands", async () => {
    assert.match(await scriptFor("zsh"), /^#compdef epoxy\n[\s\S]*'takeover:.+'/);
    assert.match(
      await scriptFor("fish"),
      /^complete -c epoxy -f -n '__fish_seen_subcommand_from members' -a takeover -d '.+'$/m,
    );
  });

  test("another shell is a usage error", async () => {
    const { code, stderr } = await runCli(["completion", "cmd"]);
    assert.equal(code, 2);
    assert.match(stderr, /bash, zsh or fish/);
  });
});
