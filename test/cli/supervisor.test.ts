/**
 * The restart and shutdown policy of `epoxy start`, on a manual clock. start.slow.test.ts runs real
 * processes.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Role } from "../../cli/start/messages.ts";
import { type ChildEvents, supervise } from "../../cli/start/supervisor.ts";
import { silentLog } from "../server/fake-replica.ts";

function setUp(shutdownDelayMs = 0) {
  let nowMs = 0;
  const timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  const clock = {
    monotonicMs: () => nowMs,
    after(ms: number, run: () => void) {
      const timer = { atMs: nowMs + ms, run };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
  };
  const actions: string[] = [];
  const children = new Map<Role, ChildEvents>();
  const supervisor = supervise({
    clock,
    log: silentLog,
    shutdownDelayMs,
    spawn(role, events) {
      children.set(role, events);
      actions.push(`spawn ${role}`);
      return {
        pid: 1,
        send: (message) => void actions.push(`${message} ${role}`),
        kill: () => void actions.push(`kill ${role}`),
      };
    },
  });
  assert.deepEqual(actions.splice(0), ["spawn server", "spawn worker"]);
  const exit = (...roles: Role[]) => {
    for (const role of roles) children.get(role)?.onExit("exit code 1");
  };
  return {
    ...supervisor,
    timers,
    exit,
    started(...roles: Role[]) {
      for (const role of roles) children.get(role)?.onMessage({ kind: "started" });
    },
    fail(role: Role, cause: string, isPermanent: boolean) {
      children.get(role)?.onMessage({ kind: "failed", cause, isPermanent });
      exit(role);
    },
    /** Advances the clock. @returns what the supervisor has done since the last call */
    after(ms: number): string[] {
      nowMs += ms;
      for (const timer of timers) if (timer.atMs <= nowMs && timers.delete(timer)) timer.run();
      return actions.splice(0);
    },
  };
}

test("a failed child is restarted alone, with a backoff that doubles up to a limit and is reset by a stable run", () => {
  const service = setUp();
  for (const backoffMs of [500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000]) {
    // The wait for a store does not count as a stable run.
    service.after(60_000);
    service.fail("server", "Redis cannot be reached", false);
    assert.deepEqual([service.after(backoffMs - 1), service.after(1)], [[], ["spawn server"]]);
  }
  service.started("server");
  service.after(30_000);
  service.exit("server");
  assert.deepEqual(service.after(500), ["spawn server"]);
});

for (const [role, other] of [
  ["server", "worker"],
  ["worker", "server"],
] as const) {
  test(`a permanent failure of the ${role} at startup stops the ${other} without a delay, and ends the service`, async () => {
    const service = setUp(5_000);
    service.started(other);
    service.fail(role, "the port is in use", true);
    assert.deepEqual(service.after(0), [`stop ${other}`]);
    service.exit(other);
    assert.equal(await service.ended, `the ${role} cannot start: the port is in use`);
    assert.equal(service.timers.size, 0);
  });
}

test("wrong settings at a restart end the service if they hit the server, but not if they hit the worker", async () => {
  const service = setUp();
  service.started("server", "worker");
  service.exit("worker");
  service.after(500);
  service.fail("worker", "wrong settings", true);
  assert.deepEqual(service.after(1_000), ["spawn worker"]);
  service.exit("server");
  service.after(500);
  service.fail("server", "wrong settings", true);
  service.exit("worker");
  assert.equal(await service.ended, "the server cannot start: wrong settings");
});

test("the worker runs until the shutdown delay has ended", async () => {
  const service = setUp(60_000);
  service.started("server", "worker");
  service.stop();
  assert.deepEqual(
    [service.after(59_999), service.after(1)],
    [["drain server"], ["stop server", "stop worker"]],
  );
  service.exit("server", "worker");
  assert.equal(await service.ended, null);
  assert.equal(service.timers.size, 0);
});

test("a second signal ends the delay, and a third kills the children", async () => {
  const service = setUp(60_000);
  service.started("server", "worker");
  const actions = [1, 2, 3].map(() => {
    service.stop();
    return service.after(0);
  });
  assert.deepEqual(actions, [
    ["drain server"],
    ["stop server", "stop worker"],
    ["kill server", "kill worker"],
  ]);
  service.exit("server", "worker");
  assert.match((await service.ended) ?? "", /server was killed/);
});

test("a server that exits during the delay ends it, and is not restarted", async () => {
  const service = setUp(60_000);
  service.started("server", "worker");
  service.stop();
  service.exit("server");
  assert.deepEqual(service.after(10_000), ["drain server", "stop worker"]);
  service.exit("worker");
  assert.equal(await service.ended, null);
});

test("a server that has not started gets no delay, and a child that does not stop is killed", async () => {
  const service = setUp(60_000);
  service.stop();
  service.exit("server");
  assert.deepEqual(
    [service.after(17_999), service.after(1)],
    [["stop server", "stop worker"], ["kill worker"]],
  );
  service.exit("worker");
  assert.equal(await service.ended, "the worker was killed before it had shut down");
});

test("a signal cancels pending restarts, and a reload goes only to running children", async () => {
  const service = setUp(60_000);
  service.started("server", "worker");
  service.exit("server");
  service.reload();
  service.exit("worker");
  service.stop();
  assert.equal(await service.ended, null);
  assert.deepEqual(service.after(60_000), ["reload worker"]);
});
