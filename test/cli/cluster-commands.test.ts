import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { queryRedis } from "../../store/redis/probe.ts";
import { changeStep, ownView } from "../support/own-view.ts";
import { startRedis } from "../support/redis.ts";
import { freeUrl, runCli, type Stub, startStub } from "./api-stub.ts";

describe("cluster commands", () => {
  const member = (url: string, id: number, status = "active") => ({
    id,
    name: `dc-${id}`,
    status,
    peerUrl: `http://p:${id}`,
    apiUrl: url,
  });
  const cluster = (url: string, replicas: object[], reconfiguration: object | null = null) => ({
    status: 200,
    body: {
      clusterId: "c",
      name: "default",
      epoch: 4,
      format: 9,
      store: "Redis",
      coordinator: 1,
      replica: { id: 1, status: "active" },
      replicas,
      reconfiguration: reconfiguration && { steps: [], ...reconfiguration },
      url,
    },
  });

  const ready = (id: number) => ({
    status: 200,
    body: { ready: true, id, status: "active", epoch: 4, store: "Redis" },
  });
  const notReady = (status: string, id: number | null = null) => {
    const reasons = [`this replica is ${status}`];
    return {
      status: 503,
      body: {
        error: { code: "notReady", reasons },
        ready: false,
        reasons,
        reasonCodes: ["notVoter"],
        id,
        status,
        epoch: 0,
        store: "Redis",
      },
    };
  };

  test("members --wait follows the change to its end", async (t) => {
    let looks = 0;
    const stub = await startStub(({ method }) => {
      if (method === "POST") return { status: 202, body: { generation: 3 } };
      looks++;
      return cluster(
        "",
        [
          { ...member("http://a:1", 1) },
          ...(looks > 2 ? [{ ...member("http://a:4", 4, looks > 3 ? "active" : "learning") }] : []),
        ],
        {
          generation: 3,
          phase: looks > 3 ? "settled" : "learning",
          since: 1,
          detail: looks > 3 ? "the cluster is as desired" : "copies",
        },
      );
    });
    t.after(() => stub.close());
    const ran = await runCli(
      ["members", "add", "dc-4", "--peer-url", "http://p:4", "--api-url", "http://a:4", "--wait"],
      {
        env: { EPOXY_API: stub.url },
      },
    );
    assert.equal(ran.code, 0, ran.stderr);
    assert.match(ran.stderr, /learning: copies; dc-4 is learning/);
    assert.match(ran.stdout, /4\tdc-4\tactive/);
  });

  test("a datacenter can be given by its name or by its id", async (t) => {
    const replicas = [
      member("http://a:1", 1),
      member("http://a:2", 2),
      member("http://a:3", 3, "leaving"),
      member("http://a:4", 4),
    ].map((each) => (each.id === 4 ? { ...each, name: "dc-3" } : each));
    const stub = await startStub(({ url }) => {
      if (url.endsWith("/remove") || url.endsWith("/replace"))
        return { status: 202, body: { generation: 3 } };
      if (url === "/v1/cluster") return cluster("", replicas);
      const instance = { status: "committed" };
      const datacenters = replicas.map(({ id }) => ({ id, instance, error: null }));
      return { status: 200, body: url.startsWith("/console/") ? { datacenters } : instance };
    });
    t.after(() => stub.close());
    const run = (...args: string[]) => runCli(args, { env: { EPOXY_API: stub.url } });
    const [removed, , decided, unknown, twice] = await Promise.all([
      run("members", "remove", "dc-2"),
      run(
        "members",
        "replace",
        "dc-1",
        "berlin",
        "--peer-url",
        "http://p:5",
        "--api-url",
        "http://a:5",
      ),
      run("instance", "dc-2.7", "--recover"),
      run("members", "remove", "tokyo"),
      run("members", "remove", "dc-3"),
    ]);
    assert.equal(removed.code, 0, removed.stderr);
    assert.match(decided.stderr, /^decided/);
    assert.equal(unknown.code, 2);
    assert.match(
      unknown.stderr,
      /there is no datacenter "tokyo"; there are 1 \(dc-1, active\), 2 \(dc-2/,
    );
    assert.equal(twice.code, 2);
    assert.match(
      twice.stderr,
      /more than one datacenter is named dc-3: give the id, of 3 \(dc-3, leaving\), 4 \(dc-3, active\)/,
    );
    const requests = stub.seen
      .filter(({ method }) => method !== "GET")
      .map(({ method, url }) => `${method} ${url}`);
    assert.deepEqual(requests.sort(), [
      "POST /v1/cluster/replicas/1/replace",
      "POST /v1/cluster/replicas/2/remove",
      "POST /v1/instances/2.7/recover",
    ]);
  });

  test("a replica that waits for its health check is no member yet: the error says how to fix or cancel the change", async (t) => {
    const error = "http://10.4.0.1:7110 is unreachable: no; really: no";
    const steps = [
      changeStep("osaka", "learning"),
      changeStep("tokyo", "healthCheck", { stage: "health check", error }),
    ];
    const stub = await startStub(() =>
      cluster("", [member("http://a:1", 1)], {
        generation: 1,
        phase: "checking",
        since: 1,
        detail: "…",
        steps,
      }),
    );
    t.after(() => stub.close());
    const remove = (name: string) => runCli(["members", "remove", name, "--api", stub.url]);
    const [tokyo, kyoto] = await Promise.all([remove("tokyo"), remove("kyoto")]);
    assert.equal(tokyo.code, 2);
    assert.match(
      tokyo.stderr,
      /tokyo is still being added, and has no id yet: health check \(http:\/\/10\.4\.0\.1:7110 is unreachable/,
    );
    assert.match(
      tokyo.stderr,
      /epoxy members add tokyo --peer-url URL --api-url URL\. .*: epoxy members cancel/,
    );
    assert.match(kyoto.stderr, /there is no datacenter "kyoto"; there are 1 \(dc-1, active\)/);
    assert.equal(stub.seen.filter(({ method }) => method !== "GET").length, 0);
  });

  test("members --wait survives a proxy's timeout, and does not wait for another change that is stuck", async (t) => {
    const stuck = {
      generation: 3,
      phase: "checking",
      since: 1,
      detail: "…",
      steps: [changeStep("osaka", "healthCheck")],
    };
    let looks = 0;
    const stub = await startStub(({ method }) => {
      if (method === "POST") return { status: 202, body: { generation: 3 } };
      return ++looks < 10
        ? { status: looks < 5 ? 502 : 504, body: "no answer" }
        : cluster("", [member("http://a:1", 1)], stuck);
    });
    t.after(() => stub.close());
    const ran = await runCli(["members", "remove", "2", "--wait", "--api", stub.url]);
    assert.equal(ran.code, 0, ran.stderr);
    assert.match(ran.stderr, /no datacenter responds just now/);
    assert.match(
      ran.stderr,
      /\nthis change is done; adding osaka: waiting for it to respond\nThe removed datacenter still has the peers' secret/,
    );
  });

  test("members set --wait does not take an unreachable coordinator for the end of the change", async (t) => {
    let looks = 0;
    const settled = {
      generation: 3,
      phase: "settled",
      since: 1,
      detail: "the cluster is as desired",
      workflowUrl: null,
    };
    const stub = await startStub(({ method }) => {
      if (method === "POST") return { status: 202, body: { generation: 3 } };
      looks++;
      return cluster(
        "",
        [member("http://a:1", 1)],
        looks === 1 ? null : looks === 2 ? { ...settled, generation: 2 } : settled,
      );
    });
    t.after(() => stub.close());
    const input = JSON.stringify({
      replicas: [{ name: "dc-1", peerUrl: "http://p:1", apiUrl: "http://a:1" }],
    });
    const ran = await runCli(["members", "set", "-", "--wait", "--api", stub.url], { input });
    assert.equal(ran.code, 0, ran.stderr);
    assert.equal(looks, 3);
    assert.match(ran.stderr, /cannot be reached just now/);
  });

  test("members --wait ends when the change was abandoned, and when a learner took a learner's place", async (t) => {
    const replicas = [member("http://a:1", 1), member("http://a:2", 2, "learning")];
    const stub = await startStub(({ method, url }) =>
      method === "GET"
        ? cluster("", replicas, { generation: 4, phase: "settled", since: 1, detail: "" })
        : { status: 202, body: { generation: url.endsWith("/remove") ? 3 : 4 } },
    );
    t.after(() => stub.close());
    const remove = runCli(["members", "remove", "2", "--wait", "--api", stub.url]);
    const addresses = ["--peer-url", "http://p:2", "--api-url", "http://a:2"];
    const replace = runCli(["members", "replace", "3", "dc-2", ...addresses, "--wait"], {
      env: { EPOXY_API: stub.url },
    });
    assert.equal((await remove).code, 1);
    assert.match((await remove).stderr, /the change was abandoned/);
    assert.equal((await replace).code, 0, (await replace).stderr);
  });

  test("members takeover goes to the named datacenter, without failover", async (t) => {
    const other = await startStub(() => ({ status: 202, body: { generation: 0 } }));
    t.after(() => other.close());
    const ran = await runCli(["members", "takeover", "--api", await freeUrl(), "--api", other.url]);
    assert.equal(ran.code, 4, ran.stdout);
    assert.equal(other.seen.length, 0);
    await runCli(["members", "takeover", "--api", other.url]);
    await runCli(["members", "takeover", "--api", other.url, "--timeout", "1"]);
    const requestedMs = Number(other.seen[1]?.headers["epoxy-timeout-ms"]);
    assert.ok(
      requestedMs > 0 && requestedMs <= 1_000,
      `${requestedMs} ms of the second that was given`,
    );
    assert.ok(
      Number(other.seen[0]?.headers["epoxy-timeout-ms"]) > 20_000,
      "it has the time that this takes where Temporal is lost",
    );
  });

  test("doctor says how to recover when the coordinator's datacenter is lost", async (t) => {
    const gone = await freeUrl();
    const second = (url: string) => ({
      status: 200,
      body: {
        ...cluster("", [member(gone, 1), member(url, 2), member(gone, 3)]).body,
        replica: { id: 2, status: "active" },
      },
    });
    const stub: Stub = await startStub(({ url: path }) =>
      path === "/readyz" ? ready(2) : second(stub.url),
    );
    t.after(() => stub.close());
    const { stdout } = await runCli(["doctor", "--api", stub.url]);
    assert.match(stdout, /^ok\tRedis\tno problem reported by dc-2$/m);
    assert.match(stdout, /^Temporal was not checked: give --temporal /m);
    assert.match(
      stdout,
      /^datacenter 1 .*lost for good: epoxy --api URL members takeover .*, then epoxy members replace 1 … /m,
    );
    assert.match(
      stdout,
      /^datacenter 3 .*lost for good: epoxy members replace 3 … .*"Lost region"/m,
    );
  });

  test("without a quorum doctor advises no change of members, which would be refused, and status says what is known", async (t) => {
    const gone = await freeUrl();
    const alone = notReady("active", 2);
    const reasons = ["only 1 of 3 voters can be reached"];
    const error = { code: "notReady", reasons };
    Object.assign(alone.body, { error, reasons, reasonCodes: ["noQuorum"], epoch: 4 });
    const stub: Stub = await startStub(({ url: path }) =>
      path === "/readyz"
        ? alone
        : cluster("", [member(gone, 1), member(stub.url, 2), member(gone, 3)]),
    );
    t.after(() => stub.close());
    const { stdout } = await runCli(["doctor", "--api", stub.url]);
    assert.match(stdout, /^Redis was not checked: .* EPOXY_REDIS /m);
    assert.doesNotMatch(stdout, /takeover|members (replace|remove)|writes still work/);
    for (const id of [1, 3])
      assert.match(
        stdout,
        new RegExp(`^datacenter ${id} .*: start its servers, .*recovery\\.md, "Lost quorum"$`, "m"),
      );
    const status = await runCli(["status", "--api", stub.url]);
    assert.equal(status.code, 4);
    assert.match(
      status.stderr,
      /if dc-1 and dc-3 are down, writes have stopped: start dc-1 or dc-3$/m,
    );
  });

  test("doctor detects an emptied Redis from the reports of the peers", async (t) => {
    const emptied = await startStub(({ url: path }) =>
      path === "/readyz" ? notReady("joining") : { status: 200 },
    );
    const stub: Stub = await startStub(({ url: path }) =>
      path === "/readyz" ? ready(1) : cluster("", [member(stub.url, 1), member(emptied.url, 2)]),
    );
    t.after(() => Promise.all([stub.close(), emptied.close()]));
    const { stdout } = await runCli(["doctor", "--api", stub.url]);
    assert.match(stdout, /^BAD\tdatacenter 2 \(dc-2\)\t.*its storage was wiped$/m);
    assert.match(stdout, /^datacenter 2 \(dc-2\): epoxy members rejoin dc-2 /m);
  });

  test("doctor counts a resyncing datacenter as a missing vote", async (t) => {
    const copying = await startStub(({ url: path }) =>
      path === "/readyz" ? notReady("learning", 2) : { status: 200 },
    );
    const stub: Stub = await startStub(() =>
      cluster("", [member(stub.url, 1), member(copying.url, 2)]),
    );
    t.after(() => Promise.all([stub.close(), copying.close()]));
    assert.match(
      (await runCli(["doctor", "--api", stub.url])).stdout,
      /^BAD\tdatacenter 2 \(dc-2\)\tlearning, not ready/m,
    );
  });

  test("doctor and members say when a datacenter belongs to no cluster", async (t) => {
    const emptied = {
      ...cluster("", []).body,
      coordinator: null,
      replica: { id: null, status: "joining" },
    };
    const stub = await startStub(() => ({ status: 200, body: emptied }));
    t.after(() => stub.close());
    const { stdout, code } = await runCli(["doctor", "--api", stub.url]);
    assert.match(stdout, /^BAD\tdatacenter that was asked\tjoining: it is in no cluster$/m);
    assert.equal(code, 1);
    assert.match(
      (await runCli(["members", "--api", stub.url])).stderr,
      /^this datacenter is in no cluster: it waits for `epoxy init`/,
    );
  });

  test("doctor checks the namespace that the server is configured with, in quotes or not", async () => {
    const env = {
      EPOXY_API: await freeUrl(),
      EPOXY_TEMPORAL: "127.0.0.1:1",
      EPOXY_TEMPORAL_NAMESPACE: '"ours"',
      TEMPORAL_NAMESPACE: "other",
    };
    const { stdout } = await runCli(["doctor"], { env });
    assert.match(
      stdout,
      /^BAD\tTemporal\tTemporal at 127\.0\.0\.1:1 cannot be reached: .*ECONNREFUSED 127\.0\.0\.1:1$/m,
    );
    assert.match(stdout, /^Temporal: .*namespace ours/m);
  });

  test("a change in an unknown state is not shown as settled", async (t) => {
    const stub = await startStub(({ url: path }) =>
      path === "/readyz" ? ready(1) : cluster(stub.url, [member(stub.url, 1)]),
    );
    t.after(() => stub.close());
    const env = { EPOXY_API: stub.url };
    assert.match((await runCli(["members"], { env })).stderr, /is not known/);
    assert.match((await runCli(["doctor"], { env })).stdout, /^BAD\treconfiguration\tnot known$/m);
  });

  test("doctor reports which datacenter cannot reach which, and an unfinished upgrade", async (t) => {
    const own = (id: number, build: string, silent: number) => ({
      id,
      error: null,
      own: ownView({
        build,
        peers: [1, 2, 3].map((peer) => ({ id: peer, reachable: peer !== silent })),
      }),
    });
    const overview = {
      status: 200,
      body: { datacenters: [own(1, "0.1.0", 3), own(2, "0.2.0", 0)] },
    };
    const second = await startStub(({ url: path }) =>
      path === "/readyz" ? ready(2) : { status: 200 },
    );
    const first: Stub = await startStub(({ url: path }) => {
      if (path === "/readyz") return ready(1);
      return path === "/console/overview"
        ? overview
        : cluster("", [member(first.url, 1), member(second.url, 2)]);
    });
    t.after(() => Promise.all([first.close(), second.close()]));
    const ran = await runCli(["doctor", "--api", first.url]);
    assert.match(ran.stdout, /clock\t(as here, to a second|\d+ s (behind|ahead of) here)$/m);
    assert.equal(ran.code, 1, ran.stderr);
    assert.match(ran.stdout, /^BAD\tdatacenter 1 \(dc-1\) peers\treaches 1, 2, not 3$/m);
    assert.match(ran.stdout, /^ok\tdatacenter 2 \(dc-2\) peers\treaches 1, 2, 3$/m);
    assert.match(ran.stdout, /^BAD\tversions\t0\.1\.0 \(1\), 0\.2\.0 \(2\)$/m);
  });

  test("doctor reports an unsafe, full or unreachable Redis", async (t) => {
    const redis = await startRedis({ args: ["--appendfsync", "everysec", "--maxmemory", "1"] });
    t.after(() => redis.stop());
    const doctor = async (url: string) =>
      (await runCli(["doctor", "--redis", url, "--api", await freeUrl()])).stdout;
    const said = await doctor(redis.url);
    assert.match(
      said,
      /^BAD\tRedis\tappendfsync is 'everysec', so a power loss would lose acknowledged writes$/m,
    );
    assert.match(said, /^Redis: run 'CONFIG SET appendfsync always'/m);
    assert.match(
      said,
      /^BAD\tRedis\tRedis is at its maxmemory \(1 byte\) and refuses new writes$/m,
    );
    assert.match(said, /^Redis: raise it with 'CONFIG SET maxmemory /m);
    await queryRedis(redis.url, [
      ["CONFIG", "SET", "appendfsync", "always"],
      ["CONFIG", "SET", "maxmemory", "0"],
    ]);
    assert.match(await doctor(redis.url), /^ok\tRedis\tkeeps what it acknowledges$/m);
    assert.match(await doctor("redis://127.0.0.1:1"), /^BAD\tRedis\t.*ECONNREFUSED/m);
  });

  test("status reports a server of another cluster as not ready, and takes the quorum from a ready one", async (t) => {
    let url = "";
    const other = await startStub(() => ({ ...ready(2), headers: { "epoxy-cluster": "d" } }));
    const stub = await startStub(({ url: path }) =>
      path === "/readyz"
        ? ready(1)
        : cluster(url, [member(url, 1), member(other.url, 2), member("http://127.0.0.1:1", 3)]),
    );
    url = stub.url;
    t.after(() => Promise.all([stub.close(), other.close()]));
    const ran = await runCli(["status", "--api", url]);
    assert.equal(ran.code, 0, ran.stderr);
    assert.match(ran.stderr, /dc-2: it is in another cluster of this name \(d\)/);
    assert.match(
      ran.stderr,
      /^dc-3 is unreachable from here, dc-2 is not ready; dc-1 still reports a quorum$/m,
    );
  });

  test("status reports unreachable datacenters, and whether there is a quorum", async (t) => {
    let url = "";
    const gone = await freeUrl();
    const stub = await startStub(({ url: path }) =>
      path === "/readyz"
        ? ready(1)
        : cluster(url, [member(url, 1), member(url, 2), member(gone, 3)]),
    );
    url = stub.url;
    t.after(() => stub.close());
    const ran = await runCli(["status", "--json", "--api", url]);
    assert.equal(ran.code, 0, ran.stderr);
    const { quorum, replicas } = JSON.parse(ran.stdout);
    assert.equal(quorum, true);
    assert.deepEqual(
      replicas.map((each: { ready: boolean }) => each.ready),
      [true, false, false],
    );
    assert.match(replicas[1].problems[0], /^datacenter 1 responds at its address/);
  });

  test("a datacenter at whose address another program responds is unreachable", async (t) => {
    const others = await Promise.all(
      ["{}", '{"replica":7}', "<p>login"].map((body) => startStub(() => ({ status: 200, body }))),
    );
    const stub: Stub = await startStub(({ url: path }) =>
      path === "/readyz"
        ? ready(1)
        : cluster(
            "",
            [stub, ...others].map(({ url }, i) => member(url, i + 1)),
          ),
    );
    t.after(() => Promise.all([stub, ...others].map((each) => each.close())));
    const [status, doctor] = await Promise.all([
      runCli(["status", "--api", stub.url]),
      runCli(["doctor", "--api", stub.url]),
    ]);
    assert.match(status.stdout, /^1\tdc-1\tactive\tyes\t4\t/m);
    for (const [i, { url }] of others.entries()) {
      assert.match(status.stdout, new RegExp(`^${i + 2}\tdc-${i + 2}\tactive\tunreachable\t`, "m"));
      for (const said of [status.stderr, doctor.stdout])
        assert.ok(said.includes(`${url} does not respond as Epoxy does`), said);
    }
  });

  test("instance --recover starts a recovery, and prints the replicas' records and the decision", async (t) => {
    let url = "";
    const body = {
      status: "committed",
      epoch: 1,
      ballot: { epoch: 1, counter: 2, replica: 3 },
      seq: 3,
      nop: false,
      deps: { floor: ["2.4"], explicit: ["2.6"] },
      commands: [
        { kind: "set", key: "greeting", value: "hello" },
        { kind: "txn", checks: [], commands: [] },
      ],
    };
    const datacenters = [1, 2].map((id) => ({ id, instance: body, error: null }));
    const stub = await startStub(({ url: path }) =>
      path === "/v1/cluster"
        ? cluster(url, [member(url, 1), member(url, 2)])
        : { status: 200, body: path.startsWith("/console/") ? { datacenters } : body },
    );
    url = stub.url;
    t.after(() => stub.close());
    const ran = await runCli(["instance", "1.7", "--recover", "--api", url]);
    assert.equal(ran.code, 0, ran.stderr);
    assert.match(
      ran.stdout,
      /^1\tdc-1\tcommitted\t1\t2 of 3\tall to 2\.4, 2\.6\tset "greeting", txn$/m,
    );
    assert.match(ran.stderr, /^decided: set "greeting", txn, after all to 2\.4, 2\.6$/m);
    assert.ok(
      stub.seen.some((each) => each.method === "POST" && each.url === "/v1/instances/1.7/recover"),
    );
  });

  for (const [what, errors, code] of [
    ["no datacenter is reachable", ["unreachable", "unreachable"], 4],
    ["a voter is not ready", ["notReady", null], 4],
    ["no voter knows it, and a learner has no log", [null, "notReady"], 3],
  ] as const)
    test(`instance exits with ${code} if ${what}`, async (t) => {
      const datacenters = errors.map((code, i) => ({
        id: i + 1,
        instance: null,
        error: code && { code, message: "…" },
      }));
      const stub = await startStub(({ url }) =>
        url === "/v1/cluster"
          ? cluster("", [member("http://a:1", 1), member("http://a:2", 2, "learning")])
          : { status: 200, body: { datacenters } },
      );
      t.after(() => stub.close());
      assert.equal((await runCli(["instance", "1.7", "--api", stub.url])).code, code);
    });

  test("an unfinished recovery is exit code 5: the outcome of the instance is unknown", async (t) => {
    const stub = await startStub(() => ({
      status: 504,
      body: { error: { code: "outcomeUnknown", message: "not decided yet" } },
    }));
    t.after(() => stub.close());
    assert.equal((await runCli(["instance", "1.7", "--recover", "--api", stub.url])).code, 5);
  });
});
