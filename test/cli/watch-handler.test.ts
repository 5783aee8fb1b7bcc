/** `epoxy watch … -- COMMAND` as a child process beside a server of events. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { buildProgram } from "../../cli/program.ts";
import { freeUrl, runCli } from "./api-stub.ts";

const change = (key: unknown, value: unknown) => ({
  event: value === null ? "delete" : "put",
  data: { key, value, version: 3, instance: "1.1" },
});
const gap = { event: "gap", data: {} };

/** Sends `signal` once the handler has printed "ready". */
async function watch(
  t: TestContext,
  events: readonly { event: string; data: unknown }[],
  args: string[],
  signal?: NodeJS.Signals,
) {
  const stream = events
    .map(
      ({ event, data }, i) =>
        `event: ${event}\nid: s:0-${i + 1}\ndata: ${JSON.stringify(data)}\n\n`,
    )
    .join("");
  const server = createServer(
    (_, response) =>
      void response.writeHead(200, { "content-type": "text/event-stream" }).write(stream),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const api = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const child = spawn(process.execPath, [launcher, "watch", "--api", api, ...args], {
    env: { ...process.env, EPOXY_WATCH_KEY: "outer" },
  });
  t.after(() => {
    child.kill("SIGKILL");
    server.closeAllConnections();
    server.close();
  });
  let stdout = "";
  let stderr = "";
  child.stdout.setEncoding("utf8").on("data", (chunk) => {
    stdout += chunk;
    if (signal !== undefined && stdout.endsWith("ready\n")) child.kill(signal);
  });
  child.stderr.on("data", (chunk) => (stderr += chunk));
  const [code] = (await once(child, "close")) as [number | null];
  return { code, stdout, stderr };
}

test("the handler gets each event as data, in order, and its failure ends the watch", async (t) => {
  const large = { base64: Buffer.alloc(2 ** 20, 0xff).toString("base64") };
  const events = [
    change("a; $(echo b)", "`ä`"),
    change("n\0l", large),
    change("unread", "x".repeat(2 ** 20)),
    gap,
    change("e", null),
    change("f", ""),
  ];
  const script = `
    if [ "$EPOXY_WATCH_KEY" = unread ]; then exit; fi
    echo "$EPOXY_WATCH_EVENT|\${EPOXY_WATCH_KEY-unset}|$EPOXY_WATCH_KEY_BASE64|\${EPOXY_WATCH_VALUE-unset}|$EPOXY_WATCH_VERSION|$(($(wc -c)))"
    if [ "$EPOXY_WATCH_POSITION" = s:0-5 ]; then exit 7; fi`;
  const { code, stdout, stderr } = await watch(t, events, ["", "--", "sh", "-c", script]);
  assert.deepEqual(stdout.trimEnd().split("\n"), [
    `put|a; $(echo b)|${btoa("a; $(echo b)")}|\`ä\`|3|4`,
    "put|unset|bgBs|unset|3|1048576",
    "gap|unset||unset||0",
    "delete|e|ZQ==|unset|3|0",
  ]);
  assert.equal(code, 7);
  assert.match(
    stderr,
    /may be missing.*\n.*exited with 7 on the delete of "e".*--after s:0-5 to skip.*--after s:0-4 to retry/,
  );
});

test("the handler can open its input as /dev/stdin, also after all of it was written", async (t) => {
  const events = [change("a", "1"), change("b", "x".repeat(2 ** 20)), change("c", null)];
  const script = 'echo $(($(cat /dev/stdin | wc -c))); [ "$EPOXY_WATCH_KEY" != c ]';
  const { stdout } = await watch(t, events, ["", "--", "sh", "-c", script]);
  assert.equal(stdout, "1\n1048576\n0\n");
});

test("a handler that fails on the first event can retry it from the opening position", async (t) => {
  const { code, stderr } = await watch(
    t,
    [{ event: "position", data: {} }, change("a", "1")],
    ["", "--", "false"],
  );
  assert.equal(code, 1);
  assert.match(
    stderr,
    /^epoxy: false exited with 1 .*--after s:0-2 to skip this event, or with --after s:0-1 to retry it\n$/,
  );
});

test("--json passes the whole event; SIGTERM reaches the handler, which is awaited, and no other starts", async (t) => {
  const script = "trap 'echo cleaned; exit' TERM; cat; echo ready; while :; do sleep 1; done";
  const { code, stdout } = await watch(
    t,
    [change("a", "1"), change("b", "2")],
    ["--json", "--", "sh", "-c", script],
    "SIGTERM",
  );
  const [event = "", ...rest] = stdout.trimEnd().split("\n");
  assert.deepEqual(
    [code, JSON.parse(event), rest],
    [0, { id: "s:0-1", ...change("a", "1") }, ["ready", "cleaned"]],
  );
});

test("-- precedes a prefix or a command", () => {
  const cases: readonly (readonly [string, string[], string[]?])[] = [
    ["-- -a", ["-a"]],
    ["-- a", ["a"]],
    ["-- --", ["--"]],
    ["a --", ["a"]],
    ["--key --", []],
    ["a -- run", ["a"], ["run"]],
    ["a --json -- run --help -- x", ["a"], ["run", "--help", "--", "x"]],
    ["--key -- -- run", [], ["run"]],
    ["--key=k -- run", [], ["run"]],
    ["-- run x", [], ["run", "x"]],
    ["-- -a -- run", ["-a"], ["run"]],
  ];
  for (const [line, operands, command] of cases) {
    const parser = buildProgram().commands.find((each) => each.name() === "watch");
    assert.deepEqual(
      [parser?.parseOptions(line.split(" ")), parser?.opts()["command"]],
      [{ operands, unknown: [] }, command],
      line,
    );
  }
});

test("a wrong command line or a missing program is refused before the watch opens", async () => {
  const cases: readonly (readonly [string[], number, RegExp])[] = [
    [["a", "echo"], 2, /too many arguments/],
    [["--", "-a", "--json"], 2, /Put options before --/],
    [["a", "--progress", "--", "cat"], 2, /--progress cannot/],
    [["a", "--previous", "--", "cat"], 2, /needs --json/],
    [["a", "--", "./no such program"], 1, /command not found.*sh -c/],
  ];
  for (const [args, expected, message] of cases) {
    const { code, stderr } = await runCli(["watch", "--api", await freeUrl(), ...args]);
    assert.equal(code, expected, stderr);
    assert.match(stderr, message);
  }
});
