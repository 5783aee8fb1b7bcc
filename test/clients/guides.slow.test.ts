/**
 * Follows docs/python.md and docs/go.md as a user does who has only the files of a release, on
 * `epoxy dev --memory`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { filesOf } from "../../scripts/release/files.mjs";
import { buildWheel } from "../../scripts/release/wheel.mjs";
import { archiveOf } from "../runtimes/project.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";
import { blocksOf, checkOutput, spansOf, textOf } from "../support/doc-blocks.ts";
import { workFolder } from "../support/work-folder.ts";
import { withoutGo, withoutPython } from "./toolchains.ts";

const { version } = JSON.parse(textOf("package.json"));

/** @returns the folder of the server's archive */
function unpackRelease(t: TestContext): string {
  const folder = temporaryFolder(t);
  execFileSync("tar", ["-xzf", "-", "-C", folder], { input: archiveOf("epoxy") });
  return join(folder, "package");
}

/** A new project, in whose shell `$EPOXY` is the unpacked release and `epoxy` is on PATH. */
function openGuide(t: TestContext, page: string, language: string) {
  const { folder, run } = workFolder(t);
  mkdirSync(join(folder, "bin"));
  symlinkSync(launcher, join(folder, "bin", "epoxy"));
  const variables = `export EPOXY="${unpackRelease(t)}" PATH="$PWD/bin:$PATH"`;
  const shell = (script: string) => run(`${variables}\n${script}`);
  const blocks = blocksOf(page);
  const example = blocks.find(({ text }) => /^(def test_|func Test)/m.test(text));
  const textIn = (wanted: string) =>
    blocks
      .filter((block) => block !== example)
      .flatMap((block) => (block.language === wanted && block.how === "run" ? block.text : []))
      .join("\n");

  /** Saves code of the guide, with an empty server in place of each address. */
  async function save(file: string, text: string): Promise<void> {
    const dev = runDev(t, 0, ["--memory", "--json"]);
    await dev.untilPrinted(/\n/);
    const { api } = JSON.parse(dev.output.stdout).datacenters[0];
    writeFileSync(join(folder, file), text.replaceAll(/http:\/\/127\.0\.0\.1:71\d0/g, api));
  }
  return {
    shell,
    install: () => shell(textIn("sh")),
    async runProgram(command: string) {
      await save(`main.${language}`, textIn(language));
      checkOutput(page, textIn(language), await shell(command));
    },
    saveTest: (file: string) => save(file, example.text),
  };
}

test("the server's archive has the source of both clients, without tests or caches", (t) => {
  const files = readdirSync(join(unpackRelease(t), "clients"), { recursive: true });
  for (const file of ["go/go.mod", "python/src/epoxy_kv/py.typed"]) assert.ok(files.includes(file));
  assert.deepEqual(
    files.filter((file) => /\btests?\b|_test\.|pycache|\/\./.test(file)),
    [],
  );
});

test("docs/python.md", { skip: withoutPython }, async (t) => {
  const guide = openGuide(t, "docs/python.md", "py");
  const inVenv = (script: string) => guide.shell(`. .venv/bin/activate\n${script}`);
  const runProgram = () => guide.runProgram(".venv/bin/python main.py");
  const reinstall = (source: string) =>
    inVenv(`pip uninstall -y epoxy-kv; pip install "${source}"`);
  await guide.install();

  await t.test("its program prints what it says", runProgram);
  await t.test("its test passes", async () => {
    const [pytest] = /pytest==[\d.]+/.exec(textOf("clients/python/pyproject.toml"));
    await guide.saveTest("test_seats.py");
    assert.match(await inVenv(`pip install ${pytest}; pytest`), /\b1 passed/);
  });
  await t.test("the release's wheel works too", async () => {
    const files = filesOf(temporaryFolder(t), version);
    await buildWheel({ job: { signal: t.signal }, scratch: temporaryFolder(t), files });
    await reinstall(files.wheel);
    await runProgram();
  });
  await t.test("its git URL works too", async () => {
    await guide.shell(`cd "$EPOXY"; git init -q; git add clients
      git -c user.name=user -c user.email=user@example.com commit -q --no-gpg-sign -m clients`);
    await reinstall(spansOf("docs/python.md").find((span) => span.startsWith("git+file:")));
    await runProgram();
  });
});

test("docs/go.md", { skip: withoutGo }, async (t) => {
  const guide = openGuide(t, "docs/go.md", "go");
  await guide.install();

  // The client must need no module from a proxy.
  await t.test("its program prints what it says", () => guide.runProgram("GOPROXY=off go run ."));
  await t.test("its test passes", async () => {
    await guide.saveTest("main_test.go");
    assert.match(await guide.shell("go test -v"), /^--- PASS/m);
  });
});
