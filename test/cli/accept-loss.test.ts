/** What `epoxy accept-loss` saves and says (docs/operating/recovery.md, "Lost records"). */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { isMarked } from "../proposals/damage-suite.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { serveDatacenter } from "../support/served-cluster.ts";
import { formed, until } from "../support/steady-cluster.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { runCli, startStub } from "./api-stub.ts";

/** The default file is in the working directory. */
function enterNewFolder(t): string {
  const before = process.cwd();
  const folder = mkdtempSync(join(tmpdir(), "epoxy-accept-"));
  process.chdir(folder);
  t.after(() => {
    process.chdir(before);
    rmSync(folder, { recursive: true, force: true });
  });
  return folder;
}

async function run(url: string, words: string, code: number, text: RegExp) {
  const ran = await runCli([...words.split(" "), "--api", url]);
  assert.match(ran.stdout + ran.stderr, text);
  assert.equal(ran.code, code, ran.stdout + ran.stderr);
  return ran;
}

const versionsIn = (file: string) =>
  readFileSync(file, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line))
    .map(({ key, version, value }) => `${key} ${version} ${value}`);

test("a single voter accepts a loss, and gets its keys back from a learner and from the history", async (t) => {
  useSteadyTimeouts(t);
  const cluster = await formed(t, { datacenters: 2, voters: 1 });
  await cluster.join(2);
  const voter = (await serveDatacenter(t, cluster, 1, { tokens: [] })).apiUrl;
  const learner = (await serveDatacenter(t, cluster, 2, { tokens: [] })).apiUrl;
  const folder = enterNewFolder(t);
  for (const words of ["users/ada old", "users/ada new", "flag on", "kept v"])
    await run(voter, `put ${words}`, 0, /ok/);
  await until("the learner has the keys", async () => (await cluster.local(2, "kept")) === "v");
  for (const key of ["users/ada", "flag"]) cluster.datacenter(1).disk.records.delete(`v:${key}`);
  await run(voter, "verify", 3, /dc-1: missing key "flag"/);
  const lost = ["flag 1 on", "users/ada 2 new", "users/ada 1 old"];

  await run(voter, "accept-loss", 2, /fencing tokens .* go backwards.*restore an incomplete/);
  const refused = /lost was removed.*the learner dc-2 knows of no loss/s;
  await run(voter, "accept-loss --yes --history-file lost", 1, refused);
  assert.deepEqual(readdirSync(folder), []);
  await run(learner, "backup learner.backup --incomplete", 0, /3 keys/);
  await cluster.process(2).stop();
  await until(
    "the learner is suspected",
    () => cluster.replica(1).report().peers[0].lastSeenMs > 1_500,
  );

  await run(voter, "accept-loss --yes --history-file no/file", 1, /nothing was changed.*no such/);
  await run(voter, "accept-loss --yes --history-file -", 2, /a new file/);
  const proxy = await startFaultyProxy(t, voter);
  proxy.fault = (request) => (request.startsWith("POST") ? 503 : "none");
  await run(proxy.url, "accept-loss --yes --history-file interrupted", 4, /3 versions/);
  await run(
    voter,
    "accept-loss --yes --history-file interrupted",
    1,
    /nothing was changed.*exists/,
  );
  assert.deepEqual(versionsIn("interrupted"), lost);
  assert.equal(statSync("interrupted").mode & 0o777, 0o600);
  assert.ok(isMarked(cluster.replica(1)));

  // The test need not wait as long for the stopped learner.
  cluster.limits.peerTimeoutMs = 100;
  const warnings = /fencing tokens .* go backwards.*epoxy members remove dc-2/s;
  const { stdout } = await run(voter, "accept-loss --yes --json", 0, warnings);
  const { historyFile, ...rest } = JSON.parse(stdout);
  assert.deepEqual(rest, { accepted: true, unreachableLearners: ["dc-2"] });
  assert.deepEqual(versionsIn(historyFile), lost);
  const files = readdirSync(folder);
  await run(voter, "accept-loss --yes", 0, /nothing was changed.*epoxy members remove dc-2/s);
  assert.deepEqual(readdirSync(folder), files);

  await run(voter, "import learner.backup --only users/ --allow stale", 0, /1 key written/);
  await run(voter, "get users/ada", 0, /^new/);
  await run(voter, "history flag --version 1", 0, /^on/);
  const { key, value } = JSON.parse(readFileSync(historyFile, "utf8").split("\n")[0]);
  await run(voter, `put ${key} ${value}`, 0, /ok, version 1/);
});

/** @param pages the responses of `GET /v1/verify/lost-history` */
async function stubWith(t, ...pages) {
  const stub = await startStub(({ method, url }) =>
    method === "POST"
      ? { status: 200, body: { status: "accepted" } }
      : pages[Number(url.split("=")[1])],
  );
  t.after(stub.close);
  return { url: stub.url, hasAccepted: () => stub.seen.some(({ method }) => method === "POST") };
}

const pageOf = (cursor: string | null, ...versions: [string, number][]) => ({
  status: 200,
  body: { cursor, versions: versions.map(([key, version]) => ({ key, version, value: "v" })) },
});

test("the history leaves out what was purged, and no partial file stays", async (t) => {
  enterNewFolder(t);
  const first = pageOf("1", ["again", 9], ["again", 0], ["purged", 0]);
  const broken = await stubWith(t, first, "reset");
  await run(broken.url, "accept-loss --yes --history-file lost", 4, /cannot reach/);
  assert.deepEqual([existsSync("lost"), broken.hasAccepted()], [false, false]);
  const { url } = await stubWith(t, first, pageOf(null, ["purged", 1], ["again", 1], ["k", 1]));
  await run(url, "accept-loss --yes --history-file lost", 0, /lost: 2 versions/);
  assert.deepEqual(versionsIn("lost"), ["again 9 v", "k 1 v"]);
});

test("a script that names no file still works where none can be written", async (t) => {
  const { url } = await stubWith(t, pageOf(null, ["k", 1]));
  rmSync(enterNewFolder(t), { recursive: true });
  await run(url, "accept-loss --yes", 0, /serves again.*cannot be written.*epoxy history/s);
});
