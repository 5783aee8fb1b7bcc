/**
 * What building and publishing refuse before they do any work. The release step `publish` builds
 * and publishes.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { parseArchitectures, parseRegistry, parseUrl } from "../../scripts/release/arguments.mjs";
import { requireTrackedFiles } from "../../scripts/release/checkout.mjs";
import { filesOf, imagesToAdd, readRelease, writeChecksums } from "../../scripts/release/files.mjs";
import { notesOf } from "../../scripts/release/notes.mjs";
import { repository } from "../support/doc-blocks.ts";

function emptyFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-release-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Runs a script in this folder, where it finds no other program. */
function refusalOf(folder, line) {
  const [script, ...args] = line.split(" ");
  const env = { PATH: folder, XDG_CACHE_HOME: folder, INIT_CWD: folder };
  const { status, stderr } = spawnSync(
    process.execPath,
    [join(repository, "scripts", script), ...args],
    { env, encoding: "utf8" },
  );
  assert.equal(status, 1, stderr);
  return stderr;
}

test("a build refuses a wrong tag, an existing folder and missing programs, and writes nothing", (t) => {
  const folder = emptyFolder(t);
  const build = "release.mjs --registry registry.example.com --out";
  assert.match(
    refusalOf(folder, `${build} out --tag v0.0.1`),
    /the tag is v0\.0\.1, but the version is/,
  );
  assert.match(refusalOf(folder, `${build} .`), /exists\. Delete it/);
  assert.match(
    refusalOf(folder, `${build} out`),
    /first: npm, tar, Python 3\.11 or newer with the module venv, Helm 3 or newer, Buildah or Docker with buildx\./,
  );
  assert.deepEqual(readdirSync(folder), []);
});

test("a build refuses untracked and ignored files, but only in the folders that it ships", (t) => {
  const folder = emptyFolder(t);
  const write = (...files) => {
    for (const file of files) {
      mkdirSync(dirname(join(folder, file)), { recursive: true });
      writeFileSync(join(folder, file), "");
    }
  };
  for (const file of ["package.json", ".dockerignore", ".gitignore"])
    cpSync(join(repository, file), join(folder, file));
  write(
    "deploy/helm/epoxy/values.yaml",
    "server/main.ts",
    "secrets/ca.key",
    "dist/main.js",
    "node_modules/a/index.js",
  );
  for (const words of ["init -q", "add ."]) execFileSync("git", words.split(" "), { cwd: folder });
  requireTrackedFiles(folder);
  write("deploy/helm/epoxy/.env", "deploy/secrets/ca.key", "server/tls.key");
  assert.throws(
    () => requireTrackedFiles(folder),
    /published: deploy\/helm\/epoxy\/\.env, deploy\/secrets\/, server\/tls\.key\. Move/,
  );
});

test("publishing has no default destination", (t) => {
  const folder = emptyFolder(t);
  assert.match(
    refusalOf(folder, "publish.mjs --from . --npm-registry https://npm.example.com"),
    /--registry needs a host/,
  );
  assert.match(
    refusalOf(folder, "publish.mjs --from . --registry registry.example.com"),
    /--npm-registry needs an HTTP/,
  );
});

test("publishing to one registry needs only the flag of that registry", (t) => {
  const folder = emptyFolder(t);
  for (const [flags, refusal] of Object.entries({
    "oci --registry registry.example.com": /does not list a release/,
    "npm --npm-registry https://npm.example.com": /does not list a release/,
    npm: /--npm-registry needs an HTTP/,
    chart: /--only must be oci or npm, not "chart"/,
  }))
    assert.match(refusalOf(folder, `publish.mjs --from . --only ${flags}`), refusal);
});

test("a build adds only intact images of its version and of another architecture", async (t) => {
  const folder = emptyFolder(t);
  const { server, client, testing, chart, image } = filesOf(folder, "1.2.3");
  for (const file of [server, client, testing, chart, image("arm64")]) writeFileSync(file, file);
  await writeChecksums(folder);
  const addTo = (version: string, own: string) => imagesToAdd(folder, version, new Set([own]));
  assert.deepEqual(await addTo("1.2.3", "amd64"), [image("arm64")]);
  await assert.rejects(addTo("1.2.4", "amd64"), /has version 1\.2\.3, not 1\.2\.4/);
  await assert.rejects(addTo("1.2.3", "arm64"), /already has the image for arm64/);
  writeFileSync(image("arm64"), "changed");
  await assert.rejects(addTo("1.2.3", "amd64"), /arm64\.tar is missing or corrupt/);
});

test("a registry has a host and becomes lower case, a URL has no credentials, and an architecture is known", () => {
  assert.equal(
    parseRegistry("registry.example.com:5000/Some-Owner"),
    "registry.example.com:5000/some-owner",
  );
  for (const bad of [
    "owner",
    "owner/team",
    "https://example.com",
    "example.com/",
    "example.com/epoxy:1",
    "example.com/a b",
  ]) {
    assert.throws(() => parseRegistry(bad), /--registry needs/, bad);
  }
  for (const bad of [
    "example.com",
    "ssh://example.com",
    "https://",
    "https://me:secret@example.com",
  ]) {
    assert.throws(() => parseUrl("--repository", bad), /--repository needs/, bad);
  }
  assert.deepEqual([...parseArchitectures("amd64,arm64")], ["amd64", "arm64"]);
  assert.throws(() => parseArchitectures("amd64,x64"), /--arch must be/);
});

test("the notes are the version's section of the changelog, which a tag requires", () => {
  const changelog =
    "# Changelog\n\n## Unreleased\n\nNext.\n\n## 1.2.30\n\nLater.\n\n## 1.2.3\n\n### Fixed\n\nThis.\n\n## 1.2.2\n\nOld.\n";
  assert.equal(notesOf(changelog, "1.2.3", "v1.2.3"), "### Fixed\n\nThis.\n");
  assert.equal(notesOf(changelog, "1.3.0", undefined), "Next.\n");
  assert.throws(() => notesOf(changelog, "1.3.0", "v1.3.0"), /no section for 1\.3\.0/);
});

test("only a whole release with its checksums is read for publishing", async (t) => {
  const folder = emptyFolder(t);
  await assert.rejects(readRelease(folder), /does not list a release/);
  const { server, client, testing, chart, image } = filesOf(folder, "1.2.3");
  for (const file of [server, client, testing, chart, image("arm64")]) writeFileSync(file, file);
  await writeChecksums(folder);
  const { version, architectures } = await readRelease(folder);
  assert.deepEqual([version, architectures], ["1.2.3", ["arm64"]]);
  writeFileSync(client, "changed");
  await assert.rejects(readRelease(folder), /epoxy-client-1\.2\.3\.tgz is missing or corrupt/);
  rmSync(chart);
  await assert.rejects(readRelease(folder), /epoxy-chart-1\.2\.3\.tgz is missing or corrupt/);
});
