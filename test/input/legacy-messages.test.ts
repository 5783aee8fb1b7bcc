/**
 * Releases up to 0.3.0 match messages with the patterns of lib/input/legacy-messages.ts. So each
 * message of today's servers must yield the code that is sent with it, and that code must hold when
 * the message is reworded.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { hintOf } from "../../cli/exit.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { isOutage } from "../../epoxy-client/src/locks/outages.ts";
import { describeChange } from "../../lib/health/describe-change.ts";
import {
  errorReason,
  isUnknownField,
  isUnknownPath,
  problemCodesOf,
  stepsOf,
} from "../../lib/input/legacy-messages.ts";
import { PROBLEM_CODES, STAGE_CODES } from "../../protocol/codes.ts";
import { storeProblems } from "../../server/components.ts";
import { detailLine, STAGE_TEXTS } from "../../workflows/details.ts";
import { fakeApp } from "../server/fake-replica.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

const root = new URL("../../", import.meta.url);
const read = (path: string) => readFileSync(new URL(path, root), "utf8");

/** One refusal twice: with its message alone, and with its details alone. */
const bothForms = (status: number, { code, message, ...details }) => [
  new NothingHappened({ status, code, message, details: {}, endpoint: "http://a" }),
  new NothingHappened({ status, code, message: "…", details, endpoint: "http://a" }),
];

test("a replica's problems have the codes that older commands derive from their messages", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  const expectCode = async (datacenter: number, code: string, derived = code) => {
    const report = () => cluster.replica(datacenter).report();
    await until(code, () => report().problemCodes.join() === code, 30_000);
    assert.deepEqual(problemCodesOf(report().problems), [derived]);
  };
  await expectCode(4, "notVoter");
  cluster.isolate(3);
  await cluster.propose(1, set("k", "1"));
  await virtualClock.sleep(5_000);
  await expectCode(3, "noQuorum");
  cluster.heal();
  cluster.intercept(({ request }) => (request.kind === "downloadInstances" ? "lost" : "deliver"));
  await expectCode(3, "catchingUp");
  cluster.replica(1).setUnsafeStore("appendfsync is 'no'");
  await expectCode(1, "storeUnsafe", "other");
});

test("so does an unreachable store", () => {
  for (const database of ["Redis", "PostgreSQL"]) {
    const [{ code, message }] = storeProblems({
      store: { database, reachable: () => false, whyUnusable: () => "cannot be reached" },
    });
    assert.deepEqual([code, problemCodesOf([message])], ["storeUnreachable", ["storeUnreachable"]]);
  }
});

test("a format that is too old ends the wait for a lock, by the message or by the reason", async (t) => {
  const cluster = await formed(t, { newestFormat: 2 });
  const { code, message, details } = await cluster
    .replica(1)
    .keepPrevious()
    .then(assert.fail, (error) => error);
  assert.match(message, /previous values need format/, "older consoles match this");
  for (const error of bothForms(503, { code, message, ...details }))
    assert.deepEqual([errorReason(error), isOutage(error, true)], ["formatTooOld", false]);
  for (const error of bothForms(503, { code, message: "this replica is learning" }))
    assert.equal(isOutage(error, true), true);
});

test("an unknown parameter, field or path is recognized by the message or by the details", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const refusals = async (request) => {
    const response = await app.inject(request);
    return bothForms(response.statusCode, response.json().error);
  };
  const withBody = (url: string, fields: object) => ({
    method: "POST",
    url,
    body: { ...fields, later: true },
  });
  for (const request of [
    "/v1/kv/a?later=1",
    withBody("/v1/leases", { ttlMs: 5_000 }),
    withBody("/v1/cluster/rejoin", { name: "a" }),
  ])
    for (const error of await refusals(request))
      assert.deepEqual(
        [isUnknownField(error, "later"), isUnknownField(error, "snapshot")],
        [true, false],
        error.message,
      );
  for (const error of await refusals("/v2")) assert.match(hintOf(error), /^Is this the address/);
  for (const error of await refusals("/v1/kv/absent"))
    assert.deepEqual([error.status, isUnknownPath(error)], [404, false]);
});

test("a refused certificate gets its hint by the message or by the reason", () => {
  const refusal = {
    code: "unauthenticated",
    message: "clients need a certificate from the CA in api-tls-ca",
    reason: "clientCertificate",
  };
  for (const error of bothForms(401, refusal)) assert.match(hintOf(error), /--cert-file/);
});

test("a membership change is described alike from its detail and from its steps", () => {
  const described = (reconfiguration: object) =>
    describeChange({ replicas: [], reconfiguration: { phase: "learning", ...reconfiguration } });
  for (const code of STAGE_CODES) {
    const steps = [
      {
        name: "dc-4",
        code,
        stage: STAGE_TEXTS[code],
        lag: 90,
        error: "it is unreachable (ECONNREFUSED); it is retried",
      },
      {
        name: "dc-5",
        code: "waiting",
        stage: "waits until dc-4 has taken its place",
        lag: null,
        error: null,
      },
    ];
    const detail = detailLine(steps);
    assert.equal(described({ detail }), described({ detail: "…", steps }));
    const [derived] = stepsOf({ detail });
    assert.deepEqual({ ...derived, code }, steps[0]);
  }
  const steps = [{ name: "dc-4", code: "learning", stage: "…", lag: 90, error: null }];
  assert.equal(
    described({ detail: "…", steps }),
    "adding dc-4: copying data, 90 log entries behind",
  );
});

test("spec/ERRORS.md lists every code", () => {
  for (const codes of [PROBLEM_CODES, STAGE_CODES])
    assert.ok(read("spec/ERRORS.md").includes(codes.map((code) => `\`${code}\``).join(", ")));
});

test("no other module matches a message of Epoxy", () => {
  const text = String.raw`\b(message|messageOf\(\w+\)|problem|reason|detail|stage|What)`;
  const match = new RegExp(
    String.raw`${text}\s*\??\.(includes|startsWith|endsWith|indexOf|split|match|replace)\(|\.(test|exec)\(\s*[\w.]*${text}\b`,
  );
  const allowed = [
    /^lib\/input\/legacy-messages\.ts$/,
    // The messages of Redis, PostgreSQL, Commander and Consul's API.
    /^proposals\/store\/(redis|postgres)\/|^cli\/run\.ts$|^consul\/http\/kv-routes\.ts$/,
    // These only lay out a message for display.
    /^console\/screens\/keys\/read-import\.ts$/,
    /^(console\/ui\/notice\.tsx|lib\/health\/finding\.ts|server\/store\/open\.ts|server\/settings\/store\.ts)$/,
  ];
  const found =
    "activities cli console consul epoxy-client/src examples lib proposals protocol server workflows"
      .split(" ")
      .flatMap((folder) =>
        readdirSync(new URL(folder, root), { recursive: true }).map((name) => `${folder}/${name}`),
      )
      .filter(
        (path) =>
          /\.tsx?$/.test(path) && !/node_modules|\.test\.ts$/.test(path) && match.test(read(path)),
      );
  assert.ok(found.includes("lib/input/legacy-messages.ts"));
  assert.deepEqual(
    found.filter((path) => !allowed.some((each) => each.test(path))),
    [],
  );
});
