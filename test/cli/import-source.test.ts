/**
 * Sources that are incomplete, stale or the wrong ones: their refusals, `--allow` and
 * `--tracked-only`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs, { renameSync, rmSync, symlinkSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import { readImport } from "../../console/screens/keys/read-import.ts";
import { importStage, keyLinesOf } from "./import-stage.ts";

const PRUNE = "--prefix app/ --overwrite --prune --max-deletes 9";
const git = (cwd: string, words: string) =>
  execFileSync("git", `-c user.name=a -c user.email=a@example.com ${words}`.split(" "), {
    cwd,
    env: { PATH: process.env.PATH },
    stdio: "pipe",
  });

/**
 * Asserts that the import changes nothing, and succeeds with the options that its refusal names.
 * Returns the codes and paths of its problems.
 */
async function problemsOf({ run, stored }, words: string, options = {}): Promise<string[]> {
  const before = await stored();
  const refused = await run(`import ${words}`, options);
  assert.deepEqual([refused.code, await stored()], [3, before], words);
  const [, allowed] = /anyway, add (.*)/.exec(refused.stderr);
  const { code, stdout, stderr } = await run(`import ${words} ${allowed} --json`, options);
  assert.equal(code, 0, stderr);
  const { problems } = JSON.parse(stdout);
  for (const { message } of problems) assert.ok(stderr.includes(message), message);
  return problems.map(({ code, path = "" }) => `${code} ${path}`.trim()).sort();
}

test("LFS pointers and skipped entries are problems, and a .DS_Store does not make a folder complete", async (t) => {
  const stage = await importStage(t);
  await stage.fill({ "app/module/k": "1" });
  const pointer = `version https://git-lfs.github.com/spec/v1\noid sha256:${"ab".repeat(32)}\nsize 12\n`;
  stage.save({
    "c/geo": pointer,
    "c/about": `A pointer:\n${pointer}`,
    "c/module/.DS_Store": "",
    "base/db": "1",
  });
  symlinkSync("../base/db", `${stage.root}/c/db`);
  assert.deepEqual(await problemsOf(stage, `./c ${PRUNE}`), [
    "lfsPointer geo",
    "skipped db",
    "skipped module",
  ]);
  assert.deepEqual(await stage.stored("app/module/"), { "app/module/k": "1" });
});

test("a decomposed name, a doubled prefix and an option in place of the prefix are problems", async (t) => {
  const stage = await importStage(t);
  await stage.fill({ "app/z\u00fcrich": "1", "two/z\u00fcrich": "1", "app/README": "1" });
  stage.save({
    "repo/app/zu\u0308rich": "1",
    "repo/app/README": "1",
    "repo/README": "all",
    file: '[{"key":"a","value":"1"}]',
  });
  assert.deepEqual(await problemsOf(stage, `./repo/app ${PRUNE}`), ["normalization"]);
  assert.deepEqual(await problemsOf(stage, "./repo/app --prefix two/"), ["normalization"]);
  assert.deepEqual(await problemsOf(stage, `./repo ${PRUNE}`), ["doubledPrefix"]);
  for (const name of ["repo", "file"])
    assert.deepEqual(await problemsOf(stage, `./${name} --prefix --dry-run`), ["optionAsPrefix"]);
});

test("--allow accepts only the problems that it names, and only known codes", async (t) => {
  const { run, save, stored } = await importStage(t);
  save({
    "c/a": "version https://git-lfs.github.com/spec/v1\noid sha256:ab\n",
    "c/b/.DS_Store": "",
  });
  const partly = await run("import ./c --allow skipped");
  assert.match(partly.stderr, /has 1 problem.*anyway, add --allow lfsPointer\n/);
  const unknown = await run("import ./c --allow all");
  assert.deepEqual([partly.code, unknown.code, await stored()], [3, 2, {}]);
});

test("a source without keys is a problem, also with --if-absent", async (t) => {
  const stage = await importStage(t);
  stage.save({ "hidden/.env": "1" });
  for (const words of ["-", "- --if-absent", "- --split", "./hidden"])
    assert.deepEqual(await problemsOf(stage, words), ["empty"]);
});

test("the complete export of an empty prefix is imported, unless --strict is given", async (t) => {
  const { run } = await importStage(t);
  const input = (await run("export none/")).stdout;
  assert.deepEqual(await run("import -", { input }), {
    code: 0,
    stdout: "0 keys written\n",
    stderr: "",
  });
  assert.equal((await run("import - --strict", { input })).code, 3);
});

test("files that git ignores are problems, also in a submodule, and --tracked-only imports what a clone would have", async (t) => {
  const stage = await importStage(t);
  const { run, root, save, stored } = stage;
  save({ ".gitignore": "*.key\ndist\n", "c/é": "1", "c/tls.key": "x", "dist/a": "1" });
  save({ "c/sub/.gitignore": "local\n", "c/sub/b": "2", "c/sub/local": "x" });
  for (const cwd of [`${root}/c/sub`, root])
    for (const words of ["init", "add .", "commit -m a"]) git(cwd, words);
  save({ "c/draft": "x" });
  const asInHook = { env: { GIT_DIR: ".git" } };
  assert.deepEqual(await problemsOf(stage, `./c ${PRUNE}`, asInHook), [
    "ignored sub/local",
    "ignored tls.key",
  ]);
  const withoutGit = { env: { PATH: root } };
  assert.deepEqual(await problemsOf(stage, `./c ${PRUNE}`, withoutGit), [
    "gitFailed",
    "gitFailed sub",
  ]);
  assert.equal((await run(`import ./c ${PRUNE} --tracked-only`, withoutGit)).code, 1);

  symlinkSync("missing", `${root}/c/dangling`);
  assert.equal((await run(`import ./c ${PRUNE} --tracked-only`)).code, 0);
  symlinkSync("tls.key", `${root}/c/link`);
  git(root, "add c/link");
  assert.deepEqual(await problemsOf(stage, `./c ${PRUNE} --tracked-only`), ["skipped link"]);
  assert.deepEqual(await stored(), { "app/é": "1", "app/sub/b": "2" });

  assert.deepEqual(
    [(await run("import ./dist --tracked-only")).code, (await run("import ./dist")).code],
    [2, 0],
  );
});

test("the keys of a sparse checkout or a missing submodule are not pruned, but those of a removed file are", async (t) => {
  const stage = await importStage(t);
  const { root, run, save, stored } = stage;
  save({ "c/eu/a": "1", "c/eu/removed": "1", "c/us/east/a": "2", "c/us/west/a": "3" });
  for (const words of ["init", "add .", "commit -m a"]) git(root, words);
  await run(`import ./c ${PRUNE}`);
  await stage.fill({ "app/sub/a": "4" });
  git(root, "sparse-checkout set c/eu");
  git(root, `update-index --add --cacheinfo 160000,${"1".repeat(40)},c/sub`);
  save({ "c/sub/.idea/workspace": "" });
  rmSync(`${root}/c/eu/removed`);
  assert.deepEqual(await problemsOf(stage, `./c ${PRUNE}`), [
    "notCheckedOut sub",
    "notCheckedOut us",
  ]);
  assert.deepEqual(Object.keys(await stored()), [
    "app/eu/a",
    "app/sub/a",
    "app/us/east/a",
    "app/us/west/a",
  ]);
});

for (const removesOld of [false, true])
  test(`an import has one generation of a ConfigMap that is ${removesOld ? "replaced" : "being replaced"} meanwhile`, async (t) => {
    const { run, save, root, stored } = await importStage(t);
    save({
      "..1/crt": "1",
      "..1/key": "1",
      "..1/old": "1",
      "..2/crt": "2",
      "..2/key": "2",
      "..2/new": "2",
      mounted: "0",
    });
    const links = {
      "..data": "..1",
      "..data_tmp": "..2",
      crt: "..data/crt",
      key: "..data/key",
      old: "..data/old",
    };
    for (const [name, target] of Object.entries(links)) symlinkSync(target, `${root}/${name}`);
    const read = fs.readFileSync;
    const { mock } = t.mock.method(fs, "readFileSync", (path, ...rest) => {
      if (String(path).endsWith("..1/crt")) {
        renameSync(`${root}/..data_tmp`, `${root}/..data`);
        if (removesOld) rmSync(`${root}/..1`, { recursive: true });
      }
      return read(path, ...rest);
    });
    syncBuiltinESMExports();
    await run("import ./").finally(() => {
      mock.restore();
      syncBuiltinESMExports();
    });
    assert.deepEqual(await stored(), { crt: "2", key: "2", new: "2", mounted: "0" });
  });

test("an export is refused if it lacks any line, and a plain one cannot prove that it is complete", async (t) => {
  const stage = await importStage(t);
  const { run, save, fill, stored } = stage;
  await fill({ "s/a": "MQ==", "s/b": "Mg==" });
  const whole = (await run("export s/")).stdout;
  const plain = keyLinesOf(whole);
  const lines = whole.split(/(?<=\n)/);
  const cut = lines.slice(0, 2).join("");
  const inConsole = (text: string) =>
    readImport(new Blob([text]), { signal: t.signal, mayWrite: () => true });
  for (const input of [
    ...lines.map((line) => whole.replace(line, "")),
    cut,
    cut + whole,
    whole + lines[0],
  ]) {
    assert.match((await run(`import - ${PRUNE}`, { input })).stderr, /it is incomplete/);
    await assert.rejects(inConsole(input), /it is incomplete/);
  }
  assert.deepEqual(
    [(await run("import - --prefix app/", { input: cut })).code, await stored("app/")],
    [2, {}],
  );
  assert.equal(
    (await run("import - --prefix app/ --allow-incomplete", { input: cut })).stdout,
    "1 key written\n",
  );
  for (const input of [whole, `\ufeff${whole.replaceAll("\n", "\r\n").trimEnd()}`]) {
    const { code, stderr } = await run(`import - ${PRUNE}`, { input });
    assert.deepEqual(
      [code, stderr, await stored("app/")],
      [0, "", { "app/s/a": "MQ==", "app/s/b": "Mg==" }],
    );
    assert.equal((await inConsole(input)).entries.length, 2);
  }
  save({ plain });
  assert.deepEqual(await problemsOf(stage, `./plain ${PRUNE}`), ["unverifiable"]);
  for (const input of [plain, whole + plain]) {
    assert.equal((await run("import - --strict-source", { input })).code, 3);
    assert.equal((await run("import -", { input })).code, 0);
  }
});

test("an export records that it is stale or has failed, and then prunes nothing", async (t) => {
  const stage = await importStage(t);
  const { run, fill, cluster, urlOf } = stage;
  await fill({ a: "1" });
  await cluster.read(3, "a");
  cluster.isolate(3);
  const exported = async (words: string) => (await run(`export --api ${urlOf(3)} ${words}`)).stdout;
  const input = await exported("a --read local");
  const inConsole = (allowStale: boolean) =>
    readImport(new Blob([input]), { signal: t.signal, mayWrite: () => true, allowStale });
  await assert.rejects(inConsole(false), /select "Accept a stale export"/);
  assert.equal((await inConsole(true)).entries.length, 1);
  const { code, stderr } = await run(`import - ${PRUNE} --allow stale`, { input });
  assert.match(stderr, /marked as stale/);
  assert.deepEqual([code, await problemsOf(stage, "- --prefix app/", { input })], [2, ["stale"]]);
  assert.match(
    (await run("import -", { input: await exported("a") })).stderr,
    /trailer is missing/,
  );
});
