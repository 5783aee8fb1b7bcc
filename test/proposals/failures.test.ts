import assert from "node:assert/strict";
import { test } from "node:test";
import { createFailureLog } from "../../proposals/core/failures.ts";
import { PeerUnreachable, StoreInDoubt } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { formed, until } from "../support/virtual-cluster.ts";

test("an outage is logged at debug level, and a bug as a warning once a minute, even if it is wrapped", () => {
  let nowMs = 0;
  const levels: string[] = [];
  const at = (level: string) => () => void levels.push(level);
  const log = { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
  const logFailure = createFailureLog(log, { monotonicMs: () => nowMs });
  for (const outage of [new PeerUnreachable(), new StoreInDoubt(), new EpoxyError("noQuorum", "")])
    logFailure("a step failed", outage);
  assert.deepEqual(levels.splice(0), ["debug", "debug", "debug"]);
  for (nowMs of [0, 59_999, 60_000]) logFailure("a step failed", new TypeError());
  logFailure("no reply", new PeerUnreachable("", { cause: new TypeError() }));
  assert.deepEqual(levels.splice(0), ["warn", "debug", "warn", "warn"]);
  for (const loop of ["sync", "prune", "sync"])
    logFailure("a loop failed", new TypeError(), {}, { loop });
  assert.deepEqual(levels, ["warn", "warn", "debug"]);
});

test("a TypeError in a background step of a replica reaches the log as a warning", async (t) => {
  const cluster = await formed(t);
  let isBroken = false;
  const { warnings } = await cluster.start(1, {
    name: "second",
    store: (store) => ({
      ...store,
      transact: (...given) =>
        isBroken ? Promise.reject(new TypeError("a bug")) : store.transact(...given),
    }),
  });
  isBroken = true;
  await until("the failure is logged", () =>
    warnings.some((message) => /a background step failed/.test(message)),
  );
  isBroken = false;
});
