import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
} from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { describe, type TestContext, test } from "node:test";
import { sendOperation } from "../../../cli/dev/control-client.ts";
import { serveControl } from "../../../cli/dev/control-server.ts";
import {
  connectTo,
  controlFolders,
  folderPrefix,
  socketIn,
} from "../../../cli/dev/control-socket.ts";
import { OperationError, type Outcome } from "../../../cli/dev/operation-types.ts";
import type { Operations } from "../../../cli/dev/operations.ts";

const port = 8_100;
const outcome = { datacenter: { name: "dc-3" } } as Outcome;
const stop = { kind: "stop", name: "dc-3" } as const;
const ignore = () => undefined;

/** Not in TMPDIR, which may be too long for a socket. */
function rootOf(t: TestContext): string {
  const root = mkdtempSync("/tmp/epoxy-test-");
  t.after(() => rmSync(root, { recursive: true, force: true }));
  return root;
}

async function serve(
  t: TestContext,
  run: Operations["run"] = async () => outcome,
  roots = [rootOf(t)],
) {
  const watched = new Set<number | string>();
  const watchdog = {
    add: (path: number | string) => void watched.add(path),
    remove: (path: number | string) => void watched.delete(path),
  };
  const server = await serveControl({ port, operations: { run }, watchdog, roots });
  t.after(() => server.close());
  return { server, roots, watched, folder: controlFolders(port, roots)[0] as string };
}

describe("the control socket", () => {
  test("carries an operation, its progress and its outcome, for its own port only", async (t) => {
    const { roots } = await serve(t, async (operation, say) => {
      assert.deepEqual(operation, stop);
      for (const step of ["starts", "starts", "ready"]) say(3, step);
      return outcome;
    });
    const steps: string[] = [];
    assert.deepEqual(
      await sendOperation(port, stop, (number, step) => steps.push(`${number} ${step}`), roots),
      outcome,
    );
    assert.deepEqual(steps, ["3 starts", "3 ready"]);
    assert.equal(await sendOperation(810, stop, ignore, roots), null);
  });

  test("carries errors", async (t) => {
    const errors = [
      new OperationError("noQuorum", "no quorum", ["dc-2"]),
      new Error("not ready in time"),
    ];
    const { roots } = await serve(t, () => Promise.reject(errors.shift()));
    await assert.rejects(sendOperation(port, stop, ignore, roots), {
      code: "noQuorum",
      message: "no quorum",
      startFirst: ["dc-2"],
    });
    await assert.rejects(sendOperation(port, stop, ignore, roots), {
      code: "failed",
      message: "not ready in time",
    });
  });

  test("is in a private folder, and clients ignore a folder that is not private", async (t) => {
    const { roots, folder } = await serve(t);
    assert.equal(statSync(folder).mode & 0o777, 0o700);
    chmodSync(folder, 0o755);
    assert.equal(await sendOperation(port, stop, ignore, roots), null);
  });

  test("rejects malformed requests", async (t) => {
    const { folder } = await serve(t, () => assert.fail("no operation may run"));
    for (const request of [
      "POST / HTTP/1.1\r\n",
      "null\n",
      '{"kind":"stop"}\n',
      "x".repeat(5_000),
    ]) {
      const socket = (await connectTo(folder)) as Socket;
      socket.write(request);
      assert.equal(JSON.parse(await text(socket)).error.code, "badRequest");
    }
  });

  test("is deleted when it closes, and an operation in flight still gets its response", async (t) => {
    const served = await serve(t, async () => {
      served.server.close();
      return outcome;
    });
    assert.deepEqual([...served.watched], [served.folder]);
    const idleClosed = once(((await connectTo(served.folder)) as Socket).resume(), "close");
    assert.deepEqual(await sendOperation(port, stop, ignore, served.roots), outcome);
    await idleClosed;
    assert.deepEqual([existsSync(served.folder), served.watched.size], [false, 0]);
  });

  test("that is stale after kill -9 counts as no cluster, and the next cluster deletes it", async (t) => {
    const roots = [rootOf(t)];
    const stale = mkdtempSync(join(roots[0] as string, folderPrefix(port)));
    const script =
      'require("node:net").createServer().listen(process.argv[1], () => process.kill(process.pid, "SIGKILL"))';
    spawnSync(process.execPath, ["-e", script, socketIn(stale)]);
    assert.ok(statSync(socketIn(stale)).isSocket());
    assert.equal(await sendOperation(port, stop, ignore, roots), null);
    await serve(t, undefined, roots);
    assert.equal(existsSync(stale), false);
    assert.deepEqual(await sendOperation(port, stop, ignore, roots), outcome);
  });

  test("skips a directory that is missing or whose path is too long", async (t) => {
    const root = rootOf(t);
    const missing = join(root, "missing");
    const long = join(root, "x".repeat(80));
    mkdirSync(long);
    await assert.rejects(serve(t, undefined, [missing, long]), /ENOENT.*too long.*set TMPDIR/);
    const { roots } = await serve(t, undefined, [missing, long, root]);
    assert.deepEqual(await sendOperation(port, stop, ignore, roots), outcome);
    assert.deepEqual(readdirSync(long), []);
  });
});
