/** Programs act on codes and details, never on the text of a message (spec/ERRORS.md). */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { hintOf } from "../../cli/exit.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { PROBLEM_CODES, STAGE_CODES } from "../../protocol/codes.ts";
import { storeProblems } from "../../server/components.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { fakeApp } from "./fake-replica.ts";

const root = new URL("../../", import.meta.url);
const read = (path: string) => readFileSync(new URL(path, root), "utf8");
const withoutMessage = (status: number, { code, message: _, ...details }) =>
  new NothingHappened({ status, code, message: "…", details, endpoint: "http://a" });

test("each problem of a replica has its code", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  const expectCode = (datacenter: number, code: string) =>
    until(code, () => cluster.replica(datacenter).report().problemCodes.join() === code, 30_000);
  await expectCode(4, "notVoter");
  cluster.isolate(3);
  await cluster.propose(1, set("k", "1"));
  await virtualClock.sleep(5_000);
  await expectCode(3, "noQuorum");
  cluster.heal();
  cluster.intercept(({ request }) => (request.kind === "downloadInstances" ? "lost" : "deliver"));
  await expectCode(3, "catchingUp");
  cluster.replica(1).setUnsafeStore("appendfsync is 'no'");
  await expectCode(1, "storeUnsafe");
});

test("an unreachable store has its code", () => {
  const store = { database: "Redis", reachable: () => false, whyUnusable: () => "is down" };
  assert.equal(storeProblems({ store })[0].code, "storeUnreachable");
});

test("the refusal of an unknown parameter or field names it", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  for (const request of [
    "/v1/kv/a?later=1",
    { method: "POST", url: "/v1/leases", body: { ttlMs: 5_000, later: true } },
    { method: "POST", url: "/v1/cluster/rejoin", body: { name: "a", later: true } },
  ])
    assert.equal((await app.inject(request)).json().error.unknownField, "later");
});

test("the command tells an unknown path from an absent key", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const hintAt = async (url: string) =>
    hintOf(withoutMessage(404, (await app.inject(url)).json().error)) ?? "";
  assert.match(await hintAt("/v2"), /^Is this the address/);
  assert.doesNotMatch(await hintAt("/v1/kv/absent"), /address/);
});

test("a refused certificate gets its hint by the reason", () => {
  const error = withoutMessage(401, { code: "unauthenticated", reason: "clientCertificate" });
  assert.match(hintOf(error), /--cert-file/);
});

test("spec/ERRORS.md lists every code", () => {
  for (const codes of [PROBLEM_CODES, STAGE_CODES])
    assert.ok(read("spec/ERRORS.md").includes(codes.map((code) => `\`${code}\``).join(", ")));
});

test("no module matches a message of Epoxy", () => {
  const text = String.raw`\b(message|messageOf\(\w+\)|problem|reason|detail|stage|What)`;
  const match = new RegExp(
    String.raw`${text}\s*\??\.(includes|startsWith|endsWith|indexOf|split|match|replace)\(|\.(test|exec)\(\s*[\w.]*${text}\b`,
  );
  const allowed = [
    // The messages of Redis, PostgreSQL, Commander and Consul's API.
    /^store\/(redis|postgres)\/|^cli\/run\.ts$|^consul\/http\/kv-routes\.ts$/,
    // Version 1 of the peer protocol has no code for some refusals.
    /^protocol\/wire\/v1-/,
    // These only lay out a message for display.
    /^console\/screens\/keys\/read-import\.ts$/,
    /^(console\/ui\/notice\.tsx|admin\/health\/finding\.ts|server\/store\/open\.ts|server\/settings\/store\.ts)$/,
  ];
  const found =
    "activities admin cli console consul epoxy-client/src examples lib proposals protocol server store workflows"
      .split(" ")
      .flatMap((folder) =>
        readdirSync(new URL(folder, root), { recursive: true }).map((name) => `${folder}/${name}`),
      )
      .filter(
        (path) =>
          /\.tsx?$/.test(path) && !/node_modules|\.test\.ts$/.test(path) && match.test(read(path)),
      );
  assert.ok(found.includes("cli/run.ts"));
  assert.deepEqual(
    found.filter((path) => !allowed.some((each) => each.test(path))),
    [],
  );
});
