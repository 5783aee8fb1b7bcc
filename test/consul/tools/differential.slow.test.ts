/**
 * Sends the same random requests to `consul agent -dev` and to the gateways, and compares each
 * response and all keys after it. Session ids and indexes differ by design, so they are compared by
 * their order of appearance.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { parse, stringify } from "lossless-json";
import { READ_VERBS, VERBS } from "../../../consul/rules/verbs.ts";
import { createRng, type Rng } from "../../../sim/random.ts";
import { freePorts } from "../../support/ports.ts";
import { seed } from "../../support/seed.ts";
import { gatewayToken, startGateways } from "./gateways.ts";
import { createShell, needs } from "./shell.ts";

const STEPS = 1_000;
const KEYS = ["job", "jobs/", "jobs/1", "jobs/2/a b", "zürich?"];
const PREFIXES = ["", "job", "jobs/", "jobs/2", "none"];
/** The last one looks like the header of a stored value. */
const VALUES = ["", "one", "two", "\xffconsul1 5 5 \n"].map((text) => Buffer.from(text, "latin1"));
const SESSION_SLOTS = [0, 1, 2];
const WEIGHTS = {
  put: 4,
  cas: 4,
  acquire: 8,
  release: 5,
  delete: 1,
  deleteCas: 2,
  deleteTree: 0.5,
  txn: 12,
  get: 2,
  raw: 1,
  list: 2,
  keys: 2,
  create: 2,
  destroy: 1,
  renew: 1,
  info: 1,
};

/**
 * `age` selects one of the indexes that the key has had, from the newest. null stands for the index
 * 0.
 */
function drawOperation(rng: Rng) {
  return {
    // Consul 1.7 does not have this verb.
    verb: rng.pick(VERBS.filter((verb) => verb !== "get-or-empty")),
    key: rng.pick(KEYS),
    value: rng.pick(VALUES),
    flags: rng.pick([0n, 0n, 2n ** 64n - 1n]),
    age: rng.pick([null, 0, 0, 1]),
    slot: rng.pick(SESSION_SLOTS),
  };
}

function drawStep(rng: Rng, kind = rng.weighted(WEIGHTS)) {
  const operations = Array.from({ length: kind === "txn" ? rng.between(1, 3) : 1 }, () =>
    drawOperation(rng),
  );
  return {
    kind,
    operations,
    prefix: rng.pick(PREFIXES),
    separator: rng.pick(["", "/"]),
    behavior: rng.pick(["release", "delete"]),
  };
}
type Step = ReturnType<typeof drawStep>;

function createCaller(nextAddress: () => string) {
  const sessions: string[] = [];
  const slots: string[] = [];
  const indexes = new Map<string, bigint[]>(KEYS.map((key) => [key, []]));
  const indexOf = ({ key, age }) => (age === null ? 0n : (indexes.get(key).at(-1 - age) ?? 1n));

  async function send(method: string, path: string, body?: string | Buffer) {
    const response = await fetch(`http://${nextAddress()}/v1/${path}`, {
      method,
      body,
      headers: { "x-consul-token": gatewayToken },
    });
    const bytes = Buffer.from(await response.arrayBuffer());
    const json = response.headers.get("content-type")?.includes("json")
      ? parse(bytes.toString(), null, BigInt)
      : null;
    return {
      status: response.status,
      index: BigInt(response.headers.get("x-consul-index") ?? 0),
      bytes,
      json,
    };
  }

  function requestOf({
    kind,
    operations,
    prefix,
    separator,
    behavior,
  }: Step): Parameters<typeof send> {
    const [{ key, value, flags, slot }] = operations;
    const path = `kv/${encodeURIComponent(key)}`;
    const index = indexOf(operations[0]);
    const session = slots[slot];
    const put = (condition: string) => ["PUT", `${path}?flags=${flags}${condition}`, value];
    const txn = operations.map(({ verb: Verb, key, value, flags: Flags, age, slot }) => ({
      KV: {
        Verb,
        Key: key,
        Value: value.toString("base64"),
        Flags,
        Index: indexOf({ key, age }),
        Session: slots[slot],
      },
    }));
    return {
      put: put(""),
      cas: put(`&cas=${index}`),
      acquire: put(`&acquire=${session}`),
      release: put(`&release=${session}`),
      delete: ["DELETE", path],
      deleteCas: ["DELETE", `${path}?cas=${index}`],
      deleteTree: ["DELETE", `kv/${prefix}?recurse`],
      txn: ["PUT", "txn", stringify(txn)],
      get: ["GET", path],
      raw: ["GET", `${path}?raw`],
      list: ["GET", `kv/${prefix}?recurse`],
      keys: ["GET", `kv/${prefix}?keys&separator=${separator}`],
      // No result may depend on time, so sessions do not expire and have no lock-delay.
      create: [
        "PUT",
        "session/create",
        stringify({ Name: key, TTL: "1h", LockDelay: "0s", Behavior: behavior }),
      ],
      destroy: ["PUT", `session/destroy/${session}`],
      renew: ["PUT", `session/renew/${session}`],
      info: ["GET", `session/info/${session}`],
    }[kind];
  }

  const contentOf = ({ Key, Value, Flags, LockIndex, Session }) => ({
    Key,
    Value,
    Flags,
    LockIndex,
    session: sessions.indexOf(Session),
  });
  const pairOf = (pair) => ({
    ...contentOf(pair),
    version: indexes.get(pair.Key).indexOf(pair.ModifyIndex),
  });

  function bodyOf(
    { kind, operations }: Step,
    { status, json, bytes, index }: Awaited<ReturnType<typeof send>>,
  ): unknown {
    if (json === null)
      return status === 200 ? bytes : { isInvalidSession: bytes.includes("invalid session") };
    switch (kind) {
      case "create":
        slots[operations[0].slot] = json.ID;
        return sessions.push(json.ID);
      case "renew":
      case "info":
        return json.map(({ ID, Name, TTL, LockDelay, Behavior }) => ({
          session: sessions.indexOf(ID),
          Name,
          TTL,
          LockDelay,
          Behavior,
        }));
      case "get":
        return { ...pairOf(json[0]), hasIndexInHeader: index === json[0].ModifyIndex };
      case "list":
        return json.map(pairOf);
      case "txn": {
        // For a write that changes nothing, Consul returns an index that it does not store. So only
        // those of reads are compared.
        const resultOf = operations.every(({ verb }) => READ_VERBS.includes(verb))
          ? pairOf
          : contentOf;
        return {
          results: json.Results?.map(({ KV }) => resultOf(KV)),
          failed: json.Errors?.map(({ OpIndex }) => OpIndex),
        };
      }
      default:
        return json;
    }
  }

  let last = { index: 0n, bytes: Buffer.of() };
  return async (step: Step) => {
    const response = await send(...requestOf(step));
    const all = await send("GET", "kv/?recurse");
    const pairs = all.json ?? [];
    // Consul's index may also grow without a change, so only this direction is compared.
    const indexShowsChange = all.index > last.index || all.bytes.equals(last.bytes);
    last = all;
    // An index that falls is not recorded, and so shows as a difference.
    for (const { Key, ModifyIndex } of pairs)
      if (ModifyIndex > (indexes.get(Key).at(-1) ?? 0n)) indexes.get(Key).push(ModifyIndex);
    return {
      status: response.status,
      body: bodyOf(step, response),
      keys: pairs.map(pairOf),
      indexShowsChange,
    };
  };
}

async function startConsul(t: TestContext): Promise<string> {
  const { start, write } = createShell(t);
  const [http, server, lan] = await freePorts(3);
  const ports = { http, server, serf_lan: lan, serf_wan: -1, dns: -1, grpc: -1 };
  write(
    "agent.json",
    stringify({
      ports,
      disable_update_check: true,
      disable_anonymous_signature: true,
      connect: { enabled: false },
    }),
  );
  const agent = start(
    "consul agent -dev -node=reference -bind=127.0.0.1 -client=127.0.0.1 -log-level=warn -config-file=agent.json",
  );
  const checks = () =>
    fetch(`http://127.0.0.1:${http}/v1/health/node/reference`).then(
      (response) => response.text(),
      String,
    );
  await agent.waitFor("Consul's node is healthy, as a session requires", async () =>
    (await checks()).includes('"passing"'),
  );
  return `127.0.0.1:${http}`;
}

test(
  `the gateways respond to random requests as Consul does (SEED=${seed})`,
  needs("consul"),
  async (t) => {
    const [reference, addresses] = await Promise.all([startConsul(t), startGateways(t)]);
    const rng = createRng(`${seed}`);
    const callers = [createCaller(() => rng.pick(addresses)), createCaller(() => reference)];
    const steps = [
      ...SESSION_SLOTS.map((slot) => ({
        ...drawStep(rng, "create"),
        operations: [{ ...drawOperation(rng), slot }],
      })),
      ...Array.from({ length: STEPS }, () => drawStep(rng)),
    ];
    const outcomes = new Set<string>();
    for (const [number, step] of steps.entries()) {
      const [actual, expected] = await Promise.all(callers.map((call) => call(step)));
      assert.deepEqual({ number, step, ...actual }, { number, step, ...expected });
      outcomes.add(`${step.kind} ${actual.status === 200 && actual.body !== false}`);
    }
    for (const kind of ["cas", "acquire", "release", "deleteCas", "txn"])
      assert.ok(
        outcomes.has(`${kind} true`) && outcomes.has(`${kind} false`),
        `${kind} has both succeeded and failed`,
      );
  },
);
