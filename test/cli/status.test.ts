/**
 * The summary of `status` and `doctor` for clusters of every shape. The servers are stubs, because
 * most of these states are transient.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { clockAdvisories } from "../../server/telemetry/clock-skew.ts";
import { loadAdvisories } from "../../server/telemetry/load-advisories.ts";
import { changeStep, ownView } from "../support/own-view.ts";
import { runCli, startStub } from "./api-stub.ts";

type Datacenter = {
  /** As in the list of members. Default: active. */
  readonly listed?: "learning" | "joining" | "leaving";
  /** Only for a leaving member. */
  readonly votes?: boolean;
  readonly isDown?: boolean;
  readonly apiIsDown?: boolean;
  readonly problems?: readonly string[];
  readonly codes?: readonly string[];
  readonly warnings?: readonly string[];
  readonly silent?: readonly number[];
  readonly own?: object;
  readonly store?: string;
};

const up: Datacenter = {};
const down: Datacenter = { isDown: true };
const alone: Datacenter = { problems: ["only 1 of 3 voters can be reached"], codes: ["noQuorum"] };
const spoke: Datacenter = { problems: ["only 2 of 4 voters can be reached"], codes: ["noQuorum"] };
const learner: Datacenter = {
  listed: "learning",
  problems: ["this replica is learning: it does not vote yet"],
  codes: ["notVoter"],
};
const misses3: Datacenter = { silent: [3] };
const full: Datacenter = {
  problems: ["Redis is at its maxmemory (1 bytes) and refuses every write"],
  codes: ["storeFull"],
};
const frozen: Datacenter = { own: { frozenEpoch: { epoch: 4, sinceMs: 20_000, cause: null } } };
const noWorker = { own: { hasWorker: false } };
const noServices = {
  EPOXY_STORE: "",
  EPOXY_REDIS: "",
  REDIS_URL: "",
  EPOXY_TEMPORAL: "",
  TEMPORAL_ADDRESS: "",
};
const settled = { generation: 3, phase: "settled", since: 1, detail: "", steps: [] };

/** Returns a function that runs a command against the first datacenter. */
async function serve(
  t: TestContext,
  datacenters: readonly Datacenter[],
  more: object = {},
  isTerminal = false,
) {
  const all = datacenters.map((each, i) => {
    const votes = each.votes ?? each.listed === undefined;
    return {
      ...each,
      id: i + 1,
      votes,
      status: votes ? "active" : "learning",
      problems: each.problems ?? [],
      codes: each.codes ?? [],
      store: each.store ?? "Redis",
    };
  });
  const voters = all.filter(({ votes }) => votes).map(({ id }) => id);
  const overview = all.map(({ id, isDown, status, problems, codes, store, silent = [], own }) => {
    // Learners are no peers of each other.
    const peers = all
      .filter((peer) => peer.id !== id && (peer.votes || voters.includes(id)))
      .map((peer) => ({ id: peer.id, reachable: !peer.isDown && !silent.includes(peer.id) }));
    return isDown
      ? { id, own: null, error: "ECONNREFUSED" }
      : {
          id,
          own: ownView({
            status,
            epoch: 4,
            store,
            problems,
            problemCodes: codes,
            peers,
            voters,
            ...own,
          }),
          error: null,
        };
  });
  const replicas: object[] = [];
  const cluster = {
    clusterId: "c",
    name: "c",
    epoch: 4,
    format: 9,
    store: "Redis",
    coordinator: 1,
    replica: { id: 1, status: "active" },
    reconfiguration: settled,
  };
  const urls: string[] = [];
  for (const {
    id,
    listed = "active",
    status,
    problems: reasons,
    codes,
    warnings,
    store,
    isDown,
    apiIsDown,
  } of all) {
    const stub = await startStub(({ url }) => {
      if (isDown || apiIsDown) return "reset";
      if (url.startsWith("/console/overview"))
        return { status: 200, body: { datacenters: overview } };
      if (url !== "/readyz") return { status: 200, body: { ...cluster, replicas, ...more } };
      if (reasons.length === 0)
        return { status: 200, body: { ready: true, id, status, epoch: 4, store, warnings } };
      return {
        status: 503,
        body: {
          error: { code: "notReady", reasons },
          ready: false,
          reasons,
          reasonCodes: codes,
          id,
          status,
          epoch: 4,
          store,
        },
      };
    });
    t.after(() => stub.close());
    urls.push(stub.url);
    replicas.push({
      id,
      name: `dc-${id}`,
      status: listed,
      peerUrl: `http://127.0.0.1:${id}`,
      apiUrl: stub.url,
    });
  }
  return (...args: string[]) =>
    runCli(args, { env: { ...noServices, EPOXY_API: urls[0] as string }, isTerminal });
}

const cases: readonly (readonly [readonly Datacenter[], number, string])[] = [
  [[up], 0, "the only voter is ready; one failure stops writes"],
  [[up, up], 0, "all 2 voters are ready; one failure stops writes"],
  [[up, up, up, learner], 0, "all 3 voters are ready; writes survive 1 failure"],
  [[up, up, up, up, up], 0, "all 5 voters are ready; writes survive 2 failures"],
  [[up, up, down], 3, "dc-3 is down; one more failure stops writes"],
  [[up, up, up, down], 3, "dc-4 is down; one more failure stops writes"],
  [[up, up, up, up, down], 3, "dc-5 is down; writes survive 1 more failure"],
  [
    [up, up, up, { ...learner, ...down }],
    3,
    "dc-4 (not a voter) is down; writes survive 1 failure",
  ],
  [[alone, down], 4, "dc-2 is down; writes have stopped: start dc-2"],
  [
    [alone, down, down, learner],
    4,
    "dc-2 and dc-3 are down; writes have stopped: start dc-2 or dc-3 (if this is a network partition, they may still accept writes)",
  ],
  [
    [alone, alone, down, down],
    4,
    "dc-3 and dc-4 are down; writes have stopped: start dc-3 or dc-4",
  ],
  [
    [alone, down, down, down],
    4,
    "dc-2, dc-3 and dc-4 are down; writes have stopped: start 2 of dc-2, dc-3 and dc-4 (if this is a network partition, they may still accept writes)",
  ],
  [
    [alone, alone, alone],
    4,
    "writes have stopped: the voters cannot reach each other, so check the network between them",
  ],
  [[up, up, alone], 3, "dc-3 is partitioned from the other voters; one more failure stops writes"],
  [
    [up, spoke, spoke, spoke],
    3,
    "dc-2, dc-3 and dc-4 are partitioned from the other voters; dc-1 still reports a quorum",
  ],
  [
    [up, { silent: [3] }, { silent: [2] }],
    3,
    "dc-2 and dc-3 have lost contact with a voter; writes survive 1 failure",
  ],
  [
    [up, up, { apiIsDown: true }],
    3,
    "dc-3 is up but unreachable from here; writes survive 1 failure",
  ],
  [[misses3, misses3, up], 3, "dc-3 is not reached by its peers; one more failure stops writes"],
  [
    [misses3, misses3, { apiIsDown: true }],
    3,
    "dc-3 is not reached by its peers; one more failure stops writes",
  ],
  [
    [misses3, misses3, up, misses3, down],
    3,
    "dc-5 is down, dc-3 is not reached by its peers; one more failure stops writes",
  ],
  [
    [{ ...alone, ...misses3 }, down, up],
    3,
    "dc-2 is down, dc-1 is partitioned from the other voters, dc-3 is not reached by its peers; dc-3 still reports a quorum",
  ],
  [
    [up, full, down],
    4,
    "dc-3 is down, dc-2 is not ready; writes have stopped: repair dc-2 or dc-3",
  ],
  [
    [up, up, { problems: ["it has yet to execute 9 instances"], codes: ["catchingUp"] }],
    3,
    "dc-3 is catching up; writes survive 1 failure",
  ],
  [
    [up, up, { listed: "leaving", votes: true }],
    0,
    "all 3 voters are ready; writes survive 1 failure",
  ],
  [
    [up, up, { ...down, listed: "leaving", votes: true }, up],
    3,
    "dc-3 is down; one more failure stops writes",
  ],
  [
    [up, up, { ...down, listed: "leaving", votes: false }, up],
    3,
    "dc-3 (not a voter) is down; writes survive 1 failure",
  ],
  [
    [up, { warnings: ["cannot check"] }, up],
    3,
    "dc-2 has a warning about the store; writes survive 1 failure",
  ],
  [
    [up, noWorker, noWorker],
    0,
    "all 3 voters are ready; writes survive 1 failure; dc-2 and dc-3 have no worker",
  ],
  [[up, { own: { hasWorker: null } }, down], 3, "dc-3 is down; one more failure stops writes"],
  [
    [frozen],
    4,
    "dc-1 has a frozen epoch; writes have stopped: the change of voters is stuck, and `epoxy doctor` gives the cause",
  ],
];
for (const [datacenters, code, summary] of cases) {
  test(`status --check of ${datacenters.length} datacenters: ${summary}`, async (t) => {
    const run = await serve(t, datacenters);
    assert.deepEqual(await run("status", "--check"), { code, stdout: `${summary}\n`, stderr: "" });
  });
}

for (const [datacenters, code, summary] of cases.filter(([all]) =>
  all.some(({ problems }) => problems !== undefined),
)) {
  test(`codes decide, whatever the messages say: ${summary}`, async (t) => {
    const reworded = datacenters.map((each) => ({
      ...each,
      problems: each.problems?.map(() => "…"),
    }));
    const run = await serve(t, reworded);
    assert.deepEqual(await run("status", "--check"), { code, stdout: `${summary}\n`, stderr: "" });
  });
}

test("with one voter down, status keeps its exit code and piped columns, and doctor has one finding", async (t) => {
  // The dead datacenter has the coordinator, so the state of changes is unknown too.
  const run = await serve(t, [up, up, down], { coordinator: 3, reconfiguration: null });
  const summary = "dc-3 is down; one more failure stops writes";
  const status = await run("status");
  assert.equal(status.code, 0);
  assert.match(
    status.stdout,
    /^1\tdc-1\tactive\tyes\t4\t\d+\thttp\S+\n2\t.*\n3\tdc-3\tactive\tunreachable\t-\t-\thttp\S+\n$/,
  );
  assert.match(status.stderr, /coordinator: dc-3$/m);
  assert.ok(status.stderr.endsWith(`\n${summary}\n`), status.stderr);
  const json = JSON.parse((await run("status", "--json")).stdout);
  assert.deepEqual(
    [json.quorum, json.state, json.summary, json.replicas[2].health],
    [true, "degraded", summary, "down"],
  );
  const doctor = await run("doctor");
  assert.equal(doctor.code, 1);
  assert.equal(doctor.stdout.match(/^BAD/gm)?.length, 1, doctor.stdout);
  assert.match(doctor.stdout, /^BAD\tdatacenter 3 \(dc-3\)\tdc-3 is down: /m);
  assert.ok(doctor.stdout.endsWith(`\n${summary}\n`), doctor.stdout);
});

test("doctor does not blame the voter that waits for a majority", async (t) => {
  const { stdout } = await (await serve(t, [alone, down]))("doctor");
  assert.deepEqual(stdout.match(/^BAD\t[^\t]*/gm), ["BAD\tdatacenter 2 (dc-2)"]);
  assert.match(stdout, /^ok\tdatacenter 1 \(dc-1\) peers\tdoes not reach 2$/m);
});

test("status and doctor fail for a learner only if it has a fault", async (t) => {
  const healthy = await serve(t, [up, up, up, learner]);
  const { code, stdout } = await healthy("doctor");
  assert.equal(code, 0);
  assert.match(stdout, /\(dc-4\)\tlearning, does not vote, \d+ ms/);
  const problems = [...learner.problems, "only 1 of 3 voters can be reached"];
  const partitioned = await serve(t, [
    up,
    up,
    up,
    { ...learner, problems, codes: ["notVoter", "noQuorum"] },
  ]);
  assert.match((await partitioned("status")).stderr, /dc-4 \(not a voter\) is partitioned/);
  assert.match((await partitioned("doctor")).stdout, /^BAD\t.*\(dc-4\).*only 1 of 3 voters/m);
});

test("status and doctor name a joining datacenter that has no worker", async (t) => {
  const run = await serve(t, [up, up, up, { ...learner, ...noWorker }]);
  const status = await run("status");
  assert.match(
    status.stderr,
    /^dc-4: it has no worker: run `epoxy start` or `epoxy worker` there/m,
  );
  assert.match(status.stderr, /; dc-4 has no worker\n$/);
  const { replicas } = JSON.parse((await run("status", "--json")).stdout) as {
    replicas: { hasWorker: boolean | null }[];
  };
  assert.deepEqual([replicas[0]?.hasWorker, replicas[3]?.hasWorker], [true, false]);
  const doctor = await run("doctor");
  assert.deepEqual(
    [doctor.code, doctor.stdout.match(/^BAD.*/gm)],
    [1, ["BAD\tdatacenter 4 (dc-4) worker\tdc-4 has no worker"]],
  );
});

test("doctor names the address at which the peers do not reach a datacenter, and blames no other", async (t) => {
  for (const moved of [up, { apiIsDown: true }]) {
    const { stdout } = await (await serve(t, [misses3, misses3, moved]))("doctor");
    assert.deepEqual(stdout.match(/^BAD.*/gm), [
      "BAD\tdatacenter 3 (dc-3)\tits peers do not reach it at http://127.0.0.1:3",
    ]);
    assert.match(stdout, /^datacenter 3 \(dc-3\): .*"Move to another address"$/m);
    assert.doesNotMatch(stdout, /its peers reach it/);
  }
});

test("doctor blames a store that is down, and not the network", async (t) => {
  const storeDown = {
    problems: ["Redis cannot be reached", "only 1 of 3 voters can be reached"],
    codes: ["storeUnreachable", "noQuorum"],
    silent: [1, 2],
  };
  const { stdout } = await (await serve(t, [{ silent: [3] }, { silent: [3] }, storeDown]))(
    "doctor",
  );
  assert.deepEqual(stdout.match(/^BAD\t[^\t]*/gm), ["BAD\tdatacenter 3 (dc-3)"]);
  assert.match(stdout, /^datacenter 3 \(dc-3\): start or repair its Redis/m);
  assert.doesNotMatch(stdout, /peer secret|network/);
});

test("doctor does not round the size of tombstones to zero", async (t) => {
  for (const [bytes, size] of [
    [200, "under 0.1"],
    [2_500_000, "about 2.5"],
  ] as const) {
    const { stdout } = await (await serve(t, [up], { deletedKeys: { count: 1, bytes } }))("doctor");
    assert.ok(stdout.includes(`\t1 (${size} MB of tombstones in Redis)`), stdout);
  }
});

test("doctor reports Redis and Temporal from what the servers know", async (t) => {
  const { stdout, code } = await (
    await serve(t, [up, up, up], { deletedKeys: { count: 0, bytes: 0 } })
  )("doctor");
  assert.equal(code, 0, stdout);
  assert.match(stdout, /^ok\tdeleted keys\t0$/m);
  assert.match(
    stdout,
    /^ok\tRedis\tno problem reported by dc-1, dc-2, dc-3\nok\tTemporal\truns the coordinator in dc-1$/m,
  );
  assert.doesNotMatch(stdout, /not checked/);
  assert.match(stdout, /\nno problems found; all 3 voters are ready; writes survive 1 failure\n$/);
});

test("in a mixed cluster, status and doctor name the store of each datacenter", async (t) => {
  const onPostgres = { store: "PostgreSQL" };
  const held = { ...onPostgres, warnings: ["a snapshot is old: end its transaction"] };
  const run = await serve(t, [onPostgres, { store: "Redis" }, up, held, down], {
    ...onPostgres,
    deletedKeys: { count: 1, bytes: 1 },
  });
  const { stdout } = await run("doctor");
  assert.match(
    stdout,
    /^ok\tPostgreSQL\tno problem reported by dc-1\nok\tRedis\tno problem reported by dc-2, dc-3$/m,
  );
  assert.match(stdout, /^BAD\tdatacenter 4 \(dc-4\) PostgreSQL\ta snapshot is old$/m);
  assert.match(stdout, /^datacenter 4 \(dc-4\) PostgreSQL: end its transaction$/m);
  assert.match(stdout, /MB of tombstones in PostgreSQL\)/);
  const { stderr } = await run("status");
  assert.match(stderr, /^stores: PostgreSQL in dc-1, dc-4; Redis in dc-2, dc-3$/m);
  assert.match(stderr, /^dc-5 is down, dc-4 has a warning about the store; /m);
  const { replicas } = JSON.parse((await run("status", "--json")).stdout) as {
    replicas: { store: string | null }[];
  };
  assert.deepEqual(
    replicas.map(({ store }) => store),
    ["PostgreSQL", "Redis", "Redis", "PostgreSQL", null],
  );
});

test("doctor says how to check a PostgreSQL whose server is not ready", async (t) => {
  const run = await serve(
    t,
    [
      {
        store: "PostgreSQL",
        problems: ["PostgreSQL cannot be reached"],
        codes: ["storeUnreachable"],
      },
    ],
    { store: "PostgreSQL" },
  );
  const { stdout } = await run("doctor");
  assert.match(stdout, /^PostgreSQL was not checked: .* EPOXY_STORE set \(or with --store URL/m);
  assert.doesNotMatch(stdout, /Redis/);
});

test("status shows a warning about a store, a stalled execution and the change in progress", async (t) => {
  const stalled = {
    own: { unexecuted: { instance: "1.7", sinceMs: 12_000, cause: "Redis refuses" } },
  };
  const reconfiguration = {
    ...settled,
    phase: "learning",
    detail: "dc-4: learning, 9 instances behind",
    steps: [changeStep("dc-4", "learning", { lag: 9 })],
  };
  const run = await serve(
    t,
    [stalled, { warnings: ["This process cannot check the durability of its store"] }, up, learner],
    {
      reconfiguration,
    },
  );
  assert.deepEqual((await run("status")).stderr.trimEnd().split("\n"), [
    "dc-1: log entry 1.7 is committed, but has not executed for 12 s: Redis refuses",
    "dc-2: This process cannot check the durability of its store",
    "cluster: c, epoch: 4, coordinator: dc-1",
    "adding dc-4: copying data, 9 log entries behind",
    "dc-1 has stalled execution, dc-2 has a warning about the store; writes survive 1 failure",
  ]);
});

test("on a terminal, status shows its verdict, and then each datacenter's role and health", async (t) => {
  const { stdout } = await (await serve(t, [up, up, down, learner], {}, true))("status");
  assert.match(
    stdout,
    /^degraded: dc-3 is down; one more failure stops writes\n\nID +NAME +ROLE +HEALTH +EPOCH +LATENCY +API\n1 +dc-1 +voter +ready +4 +\d+ ms /,
  );
  assert.match(stdout, /^3 +dc-3 +voter +down .*\n4 +dc-4 +learner +ready /m);
});

test("status and doctor print advisories, and only doctor --strict fails for them", async (t) => {
  const advisories = [
    { code: "clockSkew", message: "Its clock is off: set it" },
    { code: "redisHasReplicas", message: "Redis has a replica: detach it" },
  ];
  const run = await serve(t, [up, { own: { advisories } }, up]);
  const stderr = advisories.map(({ message }) => `dc-2: ${message}\n`).join("");
  assert.deepEqual(await run("status", "--check"), {
    code: 0,
    stdout: "all 3 voters are ready; writes survive 1 failure\n",
    stderr,
  });
  assert.ok((await run("status")).stderr.startsWith(stderr));
  const { code, stdout } = await run("doctor");
  assert.equal(code, 0);
  assert.match(stdout, /^warn\tdatacenter 2 \(dc-2\) clock skew\tIts clock is off$/m);
  assert.match(stdout, /^ok\tRedis\tno problem reported by dc-1, dc-3$/m);
  assert.match(stdout, /^datacenter 2 \(dc-2\) Redis: detach it\nno problems found, 2 warnings;/m);
  assert.ok(JSON.parse((await run("doctor", "--json")).stdout).findings.every(({ ok }) => ok));
  assert.equal((await run("doctor", "--strict")).code, 1);
});

test("doctor names the standby when servers abort each other, and does not blame the store", async (t) => {
  const advisories = loadAdvisories({ serversConflict: true });
  const run = await serve(t, [up, { own: { advisories } }, up]);
  const { code, stdout } = await run("doctor");
  assert.equal(code, 0);
  assert.match(stdout, /^warn\tdatacenter 2 \(dc-2\) servers\t.* abort each other's transactions/m);
  assert.match(stdout, /^datacenter 2 \(dc-2\) servers: send peers and writes to one server/m);
  assert.match(stdout, /^ok\tRedis\tno problem reported by dc-1, dc-2, dc-3$/m);
});

test("doctor warns of a store that is too slow, and gives the remedy", async (t) => {
  const advisories = loadAdvisories({ storeTooSlow: true });
  const run = await serve(t, [up, { own: { advisories } }, up]);
  const { stdout } = await run("doctor");
  assert.match(stdout, /^warn\tdatacenter 2 \(dc-2\) Redis\t.* too slow for the cluster's write/m);
  assert.match(stdout, /^datacenter 2 \(dc-2\) Redis: reduce the writes, or give it a faster/m);
});

const MiB = 2 ** 20;
const using = (usedMiB: number, more: object = {}): Datacenter => ({
  own: { figures: { usage: { usedBytes: usedMiB * MiB, capacityBytes: 1_024 * MiB } }, ...more },
});

test("on a terminal, status wraps its lines, and omits the estimates for a nearly empty store", async (t) => {
  const contents = { values: 612 * 1_024, log: 1, changeStream: 1, idempotency: 1, overhead: MiB };
  const datacenters = [using(2, { contents }), using(300, { contents }), down, down, down];
  const { stdout, stderr } = await (await serve(t, datacenters, {}, true))("status");
  assert.match(stdout, /^unavailable: dc-3, dc-4 and dc-5 are down; .*\n {2}\S/);
  assert.match(stderr, /^store of dc-1: 2 MiB of 1 GiB used\nstore of dc-2: .*\(estimated: /);
  for (const line of `${stdout}${stderr}`.split("\n")) assert.ok(line.length <= 80, line);
  const piped = await (await serve(t, datacenters))("status");
  assert.match(piped.stderr, /^store of dc-1: .*values 612 KiB.*overhead 1 MiB\)$/m);
});

test("status and doctor show an absent member's lag, the time left and what fills the stores", async (t) => {
  const lagging = [
    {
      id: 3,
      state: "away",
      instances: 90_000,
      executedPerSecond: null,
      doneShare: null,
      secondsLeft: null,
    },
  ];
  const log = {
    retainedBytes: 64 * MiB,
    boundBytes: 256 * MiB,
    bytesPerSecond: 71_000,
    secondsLeft: 2_835,
  };
  const contents = {
    values: 40 * MiB,
    tombstones: MiB,
    log: 66 * MiB,
    changeStream: 90 * MiB,
    idempotency: 101 * MiB,
    overhead: 2 * MiB,
  };
  const run = await serve(t, [
    using(300, { contents, replication: { lagging, log, records: 9, snapshot: null } }),
    using(310),
    down,
  ]);
  const status = await run("status");
  const doctor = await run("doctor");
  for (const text of [
    "300 MiB of 1 GiB used (estimated: values 40 MiB, tombstones 1 MiB, log 66 MiB, change stream 90 MiB, idempotency records 101 MiB, overhead 2 MiB)",
    "310 MiB of 1 GiB used",
    "keeps about 64 MiB of log for lagging members, with a bound of 256 MiB",
    "90,000 instances behind; the log reaches its bound in about 47 min",
  ])
    for (const output of [status.stderr, doctor.stdout])
      assert.ok(output.includes(`${text}\n`), output);
  assert.match(status.stdout, /^(?:(?:[^\t\n]+\t){6}http\S+\n){3}$/);
  assert.deepEqual(doctor.stdout.match(/^(BAD|warn)\t[^\t]*/gm), ["BAD\tdatacenter 3 (dc-3)"]);
  const { replicas } = JSON.parse((await run("status", "--json")).stdout);
  assert.deepEqual(
    [replicas[0].space.contents, replicas[0].lag, replicas[2].lag.secondsToBound],
    [contents, undefined, 2_835],
  );
});

const withBound = (boundMiB: number): Datacenter =>
  using(100, { replication: { lagging: [], log: { boundBytes: boundMiB * MiB } } });
const many = { count: 100_000, bytes: 15e6 };
for (const [what, datacenters, cluster, warnings] of [
  ["the log of a single datacenter", [up], { format: 8 }, []],
  ["many tombstones", [up], { deletedKeys: many }, ["purging"]],
  [
    "large tombstones",
    [using(100)],
    { deletedKeys: { count: 30_000, bytes: 60 * MiB } },
    ["purging"],
  ],
  ["few tombstones", [using(100)], { deletedKeys: { count: 30_000, bytes: 4 * MiB } }, []],
  ["tombstones that are purged", [up], { deletedKeys: many, forgetsDeletedKeys: true }, []],
  [
    "a bound of the log that another voter has no room for",
    [withBound(4_096), withBound(256)],
    {},
    ["room for the log in dc-2"],
  ],
  ["a filling store", [using(900)], {}, ["datacenter 1 (dc-1) space"]],
] as const)
  test(`doctor ${warnings.length > 0 ? "warns" : "does not warn"} of ${what}, and the exit codes stay 0`, async (t) => {
    const run = await serve(t, datacenters, cluster);
    const { code, stdout } = await run("doctor");
    assert.deepEqual(
      [code, (await run("status", "--check")).code, stdout.match(/(?<=^warn\t)[^\t]*/gm) ?? []],
      [0, 0, warnings],
    );
  });

test("a snapshot that has all its records is shown as completing, without a percentage", async (t) => {
  const reporting = (snapshot) => ({
    own: { epoch: snapshot ? 0 : 4, replication: { lagging: [], log: {}, records: 9, snapshot } },
  });
  const { stderr } = await (await serve(t, [reporting(null), reporting({ recordsPerSecond: 3 })]))(
    "status",
  );
  assert.match(
    stderr,
    /dc-2: completing its snapshot with the latest changes and the end of the log\n/,
  );
});

test("a voter that was left behind adds no fault tolerance until it is in the newest epoch", async (t) => {
  const log = { retainedBytes: 0, boundBytes: MiB, bytesPerSecond: null, secondsLeft: null };
  const witness = {
    own: {
      replication: {
        lagging: [{ id: 3, state: "leftBehind", instances: 9 }],
        log,
        records: 9,
        snapshot: null,
      },
    },
  };
  const statusIn = async (epoch) =>
    (await (await serve(t, [witness, witness, { own: { epoch } }]))("status")).stderr;
  assert.match(await statusIn(3), /one more failure stops writes/);
  assert.doesNotMatch(await statusIn(4), /stops writes|resync/);
});

const deadLearner = { ...learner, ...down };
const advising = (code: string, ...about: number[]) => ({
  own: { advisories: [{ code, message: "it differs: correct it", about }] },
});
const seesWrongClock = { own: { advisories: clockAdvisories([{ id: 2, clockAheadMs: 20_000 }]) } };
const olderAdvisory = {
  own: { advisories: [{ code: "clockSkew", message: "it is off: set it" }] },
};
const stuck = { own: { unexecuted: { instance: "1.7", sinceMs: 20_000, cause: null } } };
const built = (build: string) => ({ own: { build } });

// The exit codes of `status --check` and `doctor --strict`, without and with --voters.
for (const [what, datacenters, ofAll, ofVoters, cluster = {}] of [
  ["several healthy learners", [up, up, up, learner, learner], [0, 0], [0, 0]],
  ["a dead learner", [up, up, up, deadLearner, learner], [3, 1], [0, 0]],
  ["a dead learner that is leaving", [up, up, up, { ...down, listed: "leaving" }], [3, 1], [0, 0]],
  ["a stalled learner", [up, up, up, { ...learner, ...stuck }], [3, 1], [0, 0]],
  ["a learner that one voter misses", [up, { silent: [4] }, up, learner], [0, 1], [0, 0]],
  ["a learner's older build", [built("2"), { ...learner, ...built("1") }], [0, 1], [0, 0]],
  ["a learner's wrong clock", [seesWrongClock, learner], [0, 1], [0, 0]],
  ["a voter's wrong clock", [seesWrongClock, up, learner], [0, 1], [0, 1]],
  ["a learner's stale record", [advising("recordsDiffer", 2), learner], [0, 1], [0, 0]],
  ["a voter's stale record", [advising("recordsDiffer", 2, 3), up, learner], [0, 1], [0, 1]],
  ["an advisory that names nobody", [olderAdvisory, learner], [0, 1], [0, 1]],
  ["a dead voter", [up, up, down, learner], [3, 1], [3, 1]],
  [
    "a dead voter that is leaving",
    [up, up, { ...down, listed: "leaving", votes: true }],
    [3, 1],
    [3, 1],
  ],
  ["a broken link between voters", [misses3, up, up, learner], [3, 1], [3, 1]],
  ["a lost quorum", [alone, down, down, learner], [4, 1], [4, 1]],
] as const)
  test(`the exit codes without and with --voters, for ${what}`, async (t) => {
    const run = await serve(t, datacenters, cluster);
    const codes = async (...flags: string[]) => [
      (await run("status", "--check", ...flags)).code,
      (await run("doctor", "--strict", ...flags)).code,
    ];
    assert.deepEqual([await codes(), await codes("--voters")], [ofAll, ofVoters]);
  });

test("doctor --voters advises no upgrade of the format, which needs the learners too", async (t) => {
  const run = await serve(t, [{ own: { processes: [{ format: 10 }] } }, learner]);
  assert.match((await run("doctor", "--voters")).stdout, /^ok\tformat\t9$/m);
});

test("a terminal shows the voters first, and of many learners only the faults", async (t) => {
  const using = (usedBytes: number) => ({
    own: { figures: { usage: { usedBytes, capacityBytes: 100 } } },
  });
  const learners = [
    ...Array(10).fill(deadLearner),
    ...Array(18).fill({ ...learner, ...using(10) }),
    { ...learner, ...using(90) },
  ];
  const run = await serve(t, [using(10), up, ...learners, down], {}, true);
  const { stdout, stderr } = await run("status");
  assert.match(
    stdout,
    /^degraded: dc-32 and 10 learners \(dc-3, dc-4, dc-5 and 7 more\) are down;/,
  );
  const ids = stdout.match(/^\d+/gm);
  assert.deepEqual([ids.length, ids.slice(0, 4)], [32, ["1", "2", "32", "3"]]);
  assert.deepEqual(stderr.match(/(?<=^store of )[^:]+/gm), ["dc-1", "dc-31"]);
  const doctor = (await run("doctor")).stdout;
  assert.equal(doctor.match(/^BAD/gm).length, 11);
  assert.match(doctor, /peers +reaches 2, 13-31, not 3-12, 32$/m);
  assert.match(doctor, /^warn +datacenter 31 \(dc-31\) space/m);
  assert.match(doctor, /^ok +learners +18 of 29 pass all checks$/m);
  assert.doesNotMatch(doctor, /dc-13/);
});
