/** The writes of the Consul gateway. Each reads its keys before it commits. */
import { test } from "node:test";
import { op } from "../consul/virtual-gateways.ts";
import { checkGatewayWindows, outcomeOf } from "./gateway.ts";

for (const [name, states, requestOf] of [
  ["set", ["absent", "free", "held"], ({ key }) => ["PUT", `kv/${key}`, "mine"]],
  ["set of the same value", ["free"], ({ key }) => ["PUT", `kv/${key}`, "first"]],
  ["cas", ["held"], ({ key, index }) => ["PUT", `kv/${key}?cas=${index}`, "mine"]],
  ["cas=0", ["absent"], ({ key }) => ["PUT", `kv/${key}?cas=0`, "mine"]],
  [
    "acquire",
    ["absent", "free"],
    ({ key, session }) => ["PUT", `kv/${key}?acquire=${session}`, "mine"],
  ],
  [
    "acquire by another session",
    ["held"],
    ({ key, other }) => ["PUT", `kv/${key}?acquire=${other}`, "mine"],
  ],
  ["release", ["held"], ({ key, session }) => ["PUT", `kv/${key}?release=${session}`, "mine"]],
  ["delete", ["free", "held"], ({ key }) => ["DELETE", `kv/${key}`]],
  ["delete with cas", ["free"], ({ key, index }) => ["DELETE", `kv/${key}?cas=${index}`]],
  ["recursive delete", ["held"], ({ prefix }) => ["DELETE", `kv/${prefix}?recurse`]],
  [
    "transaction",
    ["free"],
    ({ key, second }) => [
      "PUT",
      "txn",
      [op("get", key), op("delete", key), op("set", second, "mine")],
    ],
  ],
]) {
  const operate = (fixture) => outcomeOf(fixture.gateway, ...requestOf(fixture));
  for (const state of states)
    test(`${name}, where the key is ${state}`, (t) => checkGatewayWindows(t, { state, operate }));
}
