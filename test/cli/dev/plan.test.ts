import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { type DatacenterPlace, layoutOf, peerUrl, portsOf } from "../../../cli/dev/layout.ts";
import { createProgress, createProgressLine } from "../../../cli/dev/progress.ts";
import { openFolder, resolveSize, writeState } from "../../../cli/dev/state.ts";
import {
  delaysOfAdded,
  nextRegion,
  oneWayMs,
  parseRegions,
  type Region,
  regions,
  roundTripMs,
} from "../../../cli/dev/wan.ts";
import { UsageError } from "../../../cli/exit.ts";

describe("ports", () => {
  test("are at fixed offsets from the base port", () => {
    const layout = layoutOf({ datacenters: 3, learners: 1, servers: 3, port: 7_100 }, "folder");
    assert.deepEqual([layout.temporalPort, layout.uiPort], [7_101, 7_102]);
    const [, second] = layout.datacenters;
    assert.deepEqual(second?.servers, [
      { apiPort: 7_120, peerPort: 7_124, relayPort: null },
      { apiPort: 7_125, peerPort: 7_126, relayPort: null },
      { apiPort: 7_127, peerPort: 7_128, relayPort: null },
    ]);
    assert.deepEqual(
      [second?.storePort, second?.balancerPort, second?.workerPort],
      [7_122, 7_121, 7_129],
    );
    const [alone] = layoutOf(
      { datacenters: 1, learners: 0, servers: 1, port: 7_100 },
      "folder",
    ).datacenters;
    assert.deepEqual(alone?.servers, [{ apiPort: 7_110, peerPort: 7_111, relayPort: null }]);
    for (const place of [alone, second])
      assert.equal(
        peerUrl(place as DatacenterPlace),
        `http://127.0.0.1:${7_101 + 10 * (place?.number ?? 0)}`,
      );
    assert.deepEqual(
      layout.datacenters.map((place) => [place.number, place.name, place.voter]),
      [
        [1, "dc-1", true],
        [2, "dc-2", true],
        [3, "dc-3", true],
        [4, "dc-4", false],
      ],
    );
  });

  test("include one for a Consul gateway that nothing else uses", () => {
    const gateways = [false, true].flatMap((relayed) =>
      [1, 2, 3].map((servers) => {
        const size = { datacenters: 1, learners: 0, servers, port: 7_100 };
        const layout = layoutOf({ ...size, consul: true }, "folder", relayed);
        assert.equal(portsOf(layout).size, portsOf(layoutOf(size, "folder", relayed)).size + 1);
        return layout.datacenters[0]?.consulPort;
      }),
    );
    assert.deepEqual(gateways, [7_115, 7_113, 7_113, 7_115, 7_114, 7_114]);
  });

  test("include a relay port only for the server that peers connect to", () => {
    const [, second] = layoutOf(
      { datacenters: 3, learners: 1, servers: 2, port: 7_100 },
      "folder",
      true,
    ).datacenters;
    assert.deepEqual(
      second?.servers.map(({ relayPort }) => relayPort),
      [7_123, null],
    );
  });

  test("of added voters follow those of the learners", () => {
    const { datacenters } = layoutOf(
      { datacenters: 1, learners: 1, servers: 1, port: 7_100 },
      "folder",
      false,
      1,
    );
    assert.deepEqual(
      datacenters.map(({ name, voter, storePort }) => [name, voter, storePort]),
      [
        ["dc-1", true, 7_112],
        ["dc-2", false, 7_122],
        ["dc-3", true, 7_132],
      ],
    );
  });

  test("do not collide in the largest cluster", () => {
    const layout = layoutOf({ datacenters: 9, learners: 20, servers: 3, port: 7_100 }, "folder");
    assert.equal(portsOf(layout).size, 2 + 29 * 9);
  });
});

describe("regions", () => {
  const names = Object.keys(regions) as Region[];
  test("have symmetric, positive round-trip times", () => {
    for (const a of names)
      for (const b of names) assert.equal(roundTripMs(a, b), roundTripMs(b, a));
    for (const a of names) for (const b of names) assert.equal(roundTripMs(a, b) > 0, a !== b);
  });

  test("delay a message by half the round trip at the sender", () => {
    const urls = ["http://a", "http://b", "http://c"];
    assert.deepEqual(oneWayMs(parseRegions("ca,va,EU", 3), urls, 0), {
      "http://b": 29.95,
      "http://c": 70.6,
    });
  });

  test("an added datacenter applies the full round trip, because the others do not know it", () => {
    assert.deepEqual(delaysOfAdded(["VA", "EU", "CA"], ["http://a", "http://b", "http://c"]), {
      "http://a": 59.9,
      "http://b": 141.2,
    });
  });

  test("of added datacenters are the stored ones, the next unused ones, or those in the list", () => {
    assert.deepEqual(parseRegions("CA,VA", 2, ["JP", null]), ["CA", "VA", "JP", "EU"]);
    assert.deepEqual(parseRegions("CA,VA,OR", 2, ["JP"]), ["CA", "VA", "OR"]);
    assert.throws(() => parseRegions("CA", 2, ["JP"]), /1 region for 3 datacenters/);
    assert.equal(nextRegion([...names, "CA"]), "VA");
  });

  test("must be as many as datacenters, and known", () => {
    assert.throws(() => parseRegions("CA,VA", 3), UsageError);
    assert.throws(() => parseRegions("CA,VA,MOON", 3), UsageError);
  });
});

describe("the folder of a cluster", () => {
  test("keeps its size, and refuses another one", (t) => {
    const data = mkdtempSync(join(tmpdir(), "epoxy-test-"));
    t.after(() => rmSync(data, { recursive: true, force: true }));
    openFolder({ data, datacenters: 7 });
    const { folder, state } = openFolder({ data, datacenters: 5, port: 8_000 });
    writeState(folder, { ...state, formed: true });
    const again = openFolder({ data, servers: 2 });
    assert.deepEqual(
      [again.state.datacenters, again.state.port, again.state.servers, again.state.formed],
      [5, 8_000, 2, true],
    );
    assert.throws(() => openFolder({ data, datacenters: 3 }), UsageError);
    assert.throws(() => openFolder({ data, port: 7_100 }), UsageError);
  });

  test("opens with and without added datacenters and stores", (t) => {
    const data = mkdtempSync(join(tmpdir(), "epoxy-test-"));
    t.after(() => rmSync(data, { recursive: true, force: true }));
    const released = {
      format: 1,
      datacenters: 3,
      learners: 0,
      servers: 1,
      port: 7_100,
      formed: true,
      pid: process.pid,
    };
    for (const stored of [
      released,
      { ...released, added: [{ region: "JP" }, { region: null }] },
      { ...released, format: 2, stores: ["redis", "postgres", "redis"] },
    ]) {
      writeFileSync(join(data, "dev.json"), JSON.stringify(stored));
      assert.deepEqual(openFolder({ data, datacenters: 3 }).state, stored);
    }
  });

  test("is created private, and keeps its permissions if it exists", (t) => {
    const data = mkdtempSync(join(tmpdir(), "epoxy-test-"));
    t.after(() => rmSync(data, { recursive: true, force: true }));
    const mode = (path: string) => statSync(path).mode & 0o777;
    openFolder({ data: join(data, "deep", "new") });
    assert.equal(mode(join(data, "deep", "new")), 0o700);
    chmodSync(data, 0o750);
    openFolder({ data });
    assert.equal(mode(data), 0o750);
  });

  test("defaults to three datacenters with one server each, on port 7100", () => {
    assert.deepEqual(resolveSize({}, null), {
      datacenters: 3,
      learners: 0,
      servers: 1,
      port: 7_100,
    });
  });
});

test("with --verbose and without a terminal each step is one plain line, printed once", () => {
  let text = "";
  const progress = createProgress({ write: (more) => (text += more) }, () => 0);
  progress.say(1, "up");
  progress.say(1, "up");
  progress.say(0, "ready");
  progress.done();
  assert.equal(text, "  0.0 s  dc-1: up\n  0.0 s  temporal: ready\n");
});

test("the progress is one line: rewritten on a terminal, printed once otherwise", () => {
  const shown = (isTTY: boolean) => {
    let text = "";
    const progress = createProgressLine(
      { write: (more) => (text += more), isTTY },
      "Starting",
      () => 0,
    );
    for (const [number, step] of [
      [1, "up"],
      [2, "learning"],
      [1, "up"],
    ] as const)
      progress.say(number, step);
    progress.done("Started");
    return text;
  };
  assert.equal(shown(false), "Starting...\n");
  const frames = shown(true).split("\r\x1b[2K0 s  ");
  assert.deepEqual(frames, [
    "",
    "Starting",
    "Starting (dc-1: up)",
    "Starting (dc-2: learning)",
    "Started\n",
  ]);
});
