import assert from "node:assert/strict";
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { places, readVersion, writeVersion } from "../../scripts/release/version.mjs";
import { temporalVersion } from "../../scripts/setup/programs.mjs";
import { allPages, repository, textOf } from "../support/doc-blocks.ts";

const files = Object.keys(places);
const { version } = JSON.parse(textOf("package.json"));

function copyOfPlaces(t) {
  const root = mkdtempSync(join(tmpdir(), "epoxy-version-"));
  t.after(() => rmSync(root, { recursive: true, force: true }));
  for (const file of files) cpSync(join(repository, file), join(root, file));
  return { root, read: (file) => readFileSync(join(root, file), "utf8") };
}

test("every file that names the version has that of package.json", () => {
  assert.equal(readVersion(repository), version);
});

test("no other page has a version in a command, where it would go stale", () => {
  const inCommands = places["docs/typescript.md"];
  const others = allPages.filter((page) => !files.includes(page) && page !== "CHANGELOG.md");
  assert.deepEqual(
    others.filter((page) => textOf(page).match(inCommands) !== null),
    [],
    "add these pages to scripts/release/version.mjs",
  );
});

test("the chart and the compose files have the set-up's version of Temporal", () => {
  assert.equal(parse(textOf("deploy/helm/epoxy/values.yaml")).temporal.image.tag, temporalVersion);
  for (const file of ["deploy/compose/laptop.yaml", "deploy/compose/production.yaml"])
    assert.equal(/temporalio\/temporal:(\S+)/.exec(textOf(file))?.[1], temporalVersion, file);
});

test("a new version reaches the packages, the lock file and the chart, but no dependency and no remark on a release", (t) => {
  const { root, read } = copyOfPlaces(t);
  const remark = `Servers up to ${version} lack this.\n`;
  const pages = files.filter((file) => file.endsWith(".md"));
  for (const page of pages) appendFileSync(join(root, page), remark);
  writeVersion(root, "10.20.30");

  assert.equal(readVersion(root), "10.20.30");
  const [server, client, testing, lock] = [
    "package.json",
    "epoxy-client/package.json",
    "epoxy-testing/package.json",
    "package-lock.json",
  ].map((file) => JSON.parse(read(file)));
  const chart = parse(read("deploy/helm/epoxy/Chart.yaml"));
  const found = [
    server.version,
    client.version,
    testing.version,
    /^version = "(.*)"$/m.exec(read("clients/python/pyproject.toml"))[1],
    lock.version,
    lock.packages[""].version,
    chart.version,
    chart.appVersion,
  ];
  assert.deepEqual(new Set(found), new Set(["10.20.30"]));
  assert.equal(read("package-lock.json").split("10.20.30").length, 3);
  for (const page of pages) assert.ok(read(page).endsWith(remark), page);
});

test("a file with another version is named", (t) => {
  const { root, read } = copyOfPlaces(t);
  const chart = "deploy/helm/epoxy/Chart.yaml";
  writeFileSync(
    join(root, chart),
    read(chart).replace(`appVersion: ${version}`, "appVersion: 0.0.1"),
  );
  assert.throws(
    () => readVersion(root),
    /another one is in deploy\/helm\/epoxy\/Chart\.yaml\. Run: npm run set-version/,
  );
});

test("a malformed version, or a file that has lost its version, changes nothing", (t) => {
  const { root, read } = copyOfPlaces(t);
  for (const bad of ["", "1.2", "v1.2.3", "01.2.3", "1.2.3-rc.1", "1.2.3 4"])
    assert.throws(() => writeVersion(root, bad), /is not a version/);
  writeFileSync(join(root, files.at(-1)), "");
  assert.throws(() => writeVersion(root, "10.20.30"), /no longer names the version/);
  for (const file of files.slice(0, -1)) assert.equal(read(file), textOf(file));
});
