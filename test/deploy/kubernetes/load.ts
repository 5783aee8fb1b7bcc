/** Writes during a disruption, and checks that no request failed and that each took effect once. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { repository } from "../../support/doc-blocks.ts";
import { eventually } from "../../support/wait.ts";
import { containerTimeoutMs, quote } from "../node/shell.ts";
import type { Workstation } from "./workstation.ts";

/** @param clients the regions whose addresses each client knows */
export async function underLoad(
  at: Workstation,
  clients: readonly (readonly string[])[],
  disrupt: () => Promise<unknown>,
): Promise<void> {
  const writers = clients.map((regions) => startWriter(at, regions));
  const progress = () => Promise.all(writers.map((writer) => writer.progress()));
  await progress();
  await disrupt();
  await progress();
  for (const { regions, key, outcomes, stop } of writers) {
    await stop();
    const failures = outcomes.filter((outcome) => outcome !== "ok");
    assert.deepEqual(
      failures,
      [],
      `${failures.length} of ${outcomes.length} requests to ${regions.join(", ")} failed`,
    );
    assert.equal(await at.run(`epoxy get ${key}`), `${outcomes.length}`);
    console.log(`  ${outcomes.length} writes to ${regions.join(", ")}, and none failed`);
  }
}

function startWriter(at: Workstation, regions: readonly string[]) {
  const key = `counter-${randomUUID()}`;
  const args = quote(key, ...regions.map((region) => `https://api.${region}.example.com:7110`));
  const child = at.spawn(
    `cd ${quote(repository)}; exec node --import tsx test/deploy/kubernetes/writer.ts "$OLDPWD/secrets/paris" ${args}`,
  );
  const closed = new Promise((resolve) => child.once("close", resolve));
  const outcomes: string[] = [];
  createInterface({ input: child.stdout as Readable }).on("line", (line) => outcomes.push(line));
  return {
    regions,
    key,
    outcomes,
    async progress(): Promise<void> {
      const goal = outcomes.length + 10;
      await eventually(
        `ten more writes to ${regions}`,
        containerTimeoutMs,
        () => outcomes.length >= goal || child.exitCode !== null,
      );
      assert.equal(child.exitCode, null, "the writer has exited");
    },
    async stop(): Promise<void> {
      child.stdin?.end();
      assert.equal(await closed, 0);
    },
  };
}
