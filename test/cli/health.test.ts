/** `epoxy health` and `/readyz`, against the real routes. */
import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import type { ReplicaReport } from "../../proposals/api.ts";
import type { Tls } from "../../server/access/certificates.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { buildApp } from "../../server/app.ts";
import { localApiUrl } from "../../server/settings/local-api.ts";
import { type DepsChange, fakeDeps, fakeReplica, fakeReport } from "../server/fake-replica.ts";
import { configFolder } from "../support/certificates.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { freeUrl, runCli, startStub } from "./api-stub.ts";

const joining: Partial<ReplicaReport> = {
  status: "joining",
  problems: ["this replica is joining"],
};

async function serve(
  t: TestContext,
  report: Partial<ReplicaReport> = {},
  deps: DepsChange = {},
  tls: Tls | null = null,
) {
  useSteadyTimeouts(t);
  const tokens = [{ scope: "admin", token: new Secret("a".repeat(16)) }] as const;
  const app = buildApp(
    fakeDeps({ replica: fakeReplica({ report: () => fakeReport(report) }), tokens, ...deps }),
    live(tls),
  );
  t.after(() => app.close());
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  return { app, url, port: (app.server.address() as AddressInfo).port };
}

const states: readonly (readonly [
  string,
  Partial<ReplicaReport>,
  readonly string[],
  readonly number[],
])[] = [
  ["a voter", {}, [], [0, 0, 0]],
  ["a joining datacenter", joining, [], [0, 0, 1]],
  [
    "a learner",
    { status: "learning", voters: [], problems: ["this replica is learning"] },
    [],
    [0, 0, 1],
  ],
  [
    "a voter without its data",
    { status: "learning", problems: ["this replica is learning"] },
    [],
    [0, 1, 1],
  ],
  [
    "the first voter of a forming cluster",
    { forming: true, problems: ["the cluster is forming"] },
    [],
    [0, 0, 1],
  ],
  ["a voter without a quorum", { problems: ["only 1 of 3 voters can be reached"] }, [], [0, 1, 1]],
  [
    "a removed datacenter",
    { status: "removed", problems: ["this replica was removed"] },
    [],
    [0, 1, 1],
  ],
  ["a joining datacenter whose store is down", joining, ["Redis cannot be reached"], [0, 1, 1]],
];
for (const [name, report, problems, codes] of states) {
  test(`--live, --allow-joining and the default exit with the expected codes for ${name}`, async (t) => {
    const { url } = await serve(t, report, {
      readyProblems: () => problems.map((message) => ({ code: "storeUnreachable", message })),
    });
    const ran = await Promise.all(
      [["--live"], ["--allow-joining"], []].map((flags) =>
        runCli(["health", "--api", url, ...flags]),
      ),
    );
    assert.deepEqual(
      ran.map(({ code }) => code),
      codes,
    );
  });
}

test("--for-reads passes at a learner only while it can serve linearizable reads", async (t) => {
  const learnerProblems = [];
  const report = { status: "learning", voters: [], problems: ["it is learning"], learnerProblems };
  const { url } = await serve(t, report);
  const codeWith = async (...flags) => (await runCli(["health", "--api", url, ...flags])).code;
  assert.deepEqual([await codeWith(), await codeWith("--for-reads")], [1, 0]);
  learnerProblems.push({ code: "noQuorum", message: "only 1 of 3 voters can be reached" });
  assert.equal(await codeWith("--for-reads", "--allow-joining"), 1);
});

test("/readyz names the store first, lists what it has excluded, and refuses only an unknown exclusion", async (t) => {
  let problems = ["Redis cannot be reached"];
  const { app } = await serve(t, joining, {
    readyProblems: () => problems.map((message) => ({ code: "storeUnreachable", message })),
  });
  assert.deepEqual((await app.inject("/readyz?nocache=1")).json().reasons, [
    "Redis cannot be reached",
    "this replica is joining",
  ]);
  problems = [];
  const { ready, excluded } = (await app.inject("/readyz?exclude=joining")).json();
  assert.deepEqual([ready, excluded], [true, ["this replica is joining"]]);
  for (const query of ["exclude=store", "exclude=joining&exclude=store"])
    assert.equal((await app.inject(`/readyz?${query}`)).statusCode, 400);
});

test("/readyz tolerates a full store on request, and no other problem", async (t) => {
  const problems = [{ code: "storeFull", message: "full" }];
  const { app } = await serve(t, {}, { readyProblems: () => problems });
  assert.equal((await app.inject("/readyz?exclude=joining")).statusCode, 503);
  const { ready, excluded } = (
    await app.inject("/readyz?exclude=joining&tolerate=storeFull")
  ).json();
  assert.deepEqual([ready, excluded], [true, ["full"]]);
  problems.push({ code: "storeUnsafe", message: "unsafe" });
  assert.deepEqual((await app.inject("/readyz?tolerate=storeFull")).json().reasonCodes, [
    "storeUnsafe",
  ]);
  assert.deepEqual((await app.inject("/readyz?tolerate=storeUnsafe")).json().reasonCodes, [
    "storeFull",
    "storeUnsafe",
  ]);
});

test("every given address is probed and explained", async (t) => {
  const good = await serve(t);
  const waiting = await serve(t, joining);
  const closed = await freeUrl();
  const other = await startStub(() => ({ status: 200, body: "<html>" }));
  t.after(() => other.close());
  const { code, stdout } = await runCli(["health"], {
    env: { EPOXY_API: [good.url, waiting.url, other.url, closed].join(",") },
  });
  const [first, second, third, fourth] = stdout.split("\n");
  assert.deepEqual(
    [code, first, second, third],
    [
      1,
      `${good.url}: ready`,
      `${waiting.url}: not ready: this replica is joining`,
      `${other.url}: the response (200) is not from an Epoxy server`,
    ],
  );
  assert.match(fourth ?? "", /: no response: .*ECONNREFUSED/);
  const json = JSON.parse((await runCli(["health", "--json", "--api", good.url])).stdout);
  assert.deepEqual(json, { ok: true, probes: [{ url: good.url, ok: true, text: "ready" }] });
});

test("the local server is found from the settings, also with mutual TLS, and only a given address is verified", async (t) => {
  const ca = await createCa("test");
  const { cert, key } = await issue(ca, ["127.0.0.1"]);
  const { port } = await serve(t, {}, {}, { cert, key: new Secret(key), ca: ca.cert });
  const { config, folder } = configFolder(
    t,
    { apiListen: `0.0.0.0:${port}`, apiTlsCert: "unreadable.pem", logLevel: "wrong" },
    { "ca.pem": ca.cert },
  );
  const url = `https://127.0.0.1:${port}`;
  assert.deepEqual(
    await runCli(["health"], {
      env: { EPOXY_CONFIG: config, EPOXY_TOKEN_FILE: "missing", EPOXY_CA_FILE: "missing" },
    }),
    {
      code: 0,
      stdout: `${url}: ready\n`,
      stderr: "",
    },
  );
  const untrusted = await runCli(["health", "--api", url]);
  assert.deepEqual([untrusted.code, /certificate/.test(untrusted.stdout)], [1, true]);
  assert.equal(
    (await runCli(["health", "--api", url, "--ca-file", join(folder, "ca.pem")])).code,
    0,
  );
  const missing = await runCli(["health", "--config", join(folder, "missing.json")]);
  assert.deepEqual(
    [missing.code, /^epoxy: config file .*missing\.json/.test(missing.stderr)],
    [1, true],
  );
});

test("the local server's URL is derived from its listen address", () => {
  const urls = [undefined, "[::]:9", "*:9", "10.0.0.1:9"].map((listen) =>
    localApiUrl({}, { EPOXY_API_LISTEN: listen }),
  );
  assert.deepEqual(urls, [
    "http://127.0.0.1:7110",
    "http://[::1]:9",
    "http://127.0.0.1:9",
    "http://10.0.0.1:9",
  ]);
  assert.throws(() => localApiUrl({ apiListen: "9" }, {}), /api-listen must be HOST:PORT/);
});
