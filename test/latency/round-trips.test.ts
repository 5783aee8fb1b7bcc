/** Measures each cell of docs/round-trips.md in virtual time. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { clientCalls, commandCalls, gatewayCalls } from "./calls.ts";
import { serve } from "./clients.ts";
import { inScene, type Scene } from "./scene.ts";

const page = readFileSync(new URL("../../docs/round-trips.md", import.meta.url), "utf8");
const SECTIONS = {
  "The client": clientCalls,
  "The Consul gateway": gatewayCalls,
  // Last, because virtual time passes while a command loads, which shifts all later timers.
  "The command line": commandCalls,
};
const HOMES = { voter: 1, learner: 4 };
/** They take no part in a program's requests for data. */
const UNLISTED = `close cluster instance raw recover addReplica removeReplica replaceReplica
  setReplicas cancelReconfiguration takeover upgrade purgeTombstones init rejoin`.split(/\s+/);

/** The cells of a section's table, by the name of the call. */
function rowsOf(section: string): Map<string, { voter: string; learner: string }> {
  const text = page.split("\n## ").find((part) => part.startsWith(section));
  const lines = text.split("\n").filter((line) => line.startsWith("| "));
  return new Map(
    lines.slice(2).flatMap((line) => {
      const [calls, voter, learner] = line.slice(2, -2).replaceAll("`", "").split(" | ");
      return calls.split(", ").map((call) => [call, { voter, learner }]);
    }),
  );
}

function unitsMs({ quorumMs, tripMs }: Scene, home: number): Record<string, number> {
  const R = quorumMs(1);
  return { R, W: tripMs(home, 1) + R, Q: quorumMs(home), 0: 0 };
}

function fits(cell: string, measuredMs: number, units: Record<string, number>): boolean {
  if (cell.startsWith("up to ")) return measuredMs <= 1_000 * Number.parseFloat(cell.slice(6));
  const expectedMs = cell.split(" + ").reduce((sum, term) => {
    const [unit, factor = "1"] = term.split(" ").reverse();
    return sum + Number(factor) * units[unit];
  }, 0);
  // A call without a round trip gets no such slack.
  const slackMs = expectedMs === 0 ? 0.05 * units.R : Math.max(0.2 * units.R, 0.04 * expectedMs);
  return Math.abs(measuredMs - expectedMs) <= slackMs;
}

for (const [role, home] of Object.entries(HOMES))
  test(`each call at a ${role} takes the round trips that the manual states`, () =>
    inScene({ learners: role === "learner" ? ["JP"] : [] }, async (scene) => {
      const clients = await serve(scene);
      const wrong: string[] = [];
      let serial = 100;
      for (const [section, callsOf] of Object.entries(SECTIONS)) {
        const rows = rowsOf(section);
        const calls = await callsOf(scene, clients, home);
        assert.deepEqual([...rows.keys()].sort(), Object.keys(calls).sort());
        for (const [name, measure] of Object.entries(calls)) {
          const ms = await measure(`app/${serial++}-`);
          const cell = rows.get(name)[role];
          if (!fits(cell, ms, unitsMs(scene, home))) wrong.push(`${name}: ${ms} ms, not ${cell}`);
        }
      }
      assert.deepEqual(wrong, []);
    }));

test("the table has every method of the client", async () => {
  const client = createClient({ endpoints: ["http://127.0.0.1:1"] });
  const rows = [...rowsOf("The client").keys()].flatMap((call) => call.split(" "));
  const missing = Object.keys(client).filter((name) => ![...rows, ...UNLISTED].includes(name));
  await client.close();
  assert.deepEqual(missing, []);
});
