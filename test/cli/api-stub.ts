/** A small HTTP server with scripted responses, and two ways to run the CLI against it. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { PassThrough, Readable } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { type Io, withIo } from "../../cli/io.ts";
import { launcher } from "../../cli/package-root.ts";

export type Seen = {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: string;
};
export type Reply =
  | { readonly status: number; readonly body?: unknown; readonly headers?: Record<string, string> }
  | "reset";
export type Stub = { readonly url: string; readonly seen: Seen[]; close(): Promise<void> };

export async function startStub(respond: (seen: Seen) => Reply): Promise<Stub> {
  const seen: Seen[] = [];
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const what = {
      method: request.method ?? "",
      url: request.url ?? "",
      headers: request.headers,
      body: Buffer.concat(chunks).toString(),
    };
    seen.push(what);
    const reply = respond(what);
    if (reply === "reset") return request.socket.destroy();
    const text = typeof reply.body === "string" ? reply.body : JSON.stringify(reply.body ?? {});
    const common = {
      "content-type": "application/json",
      "content-length": Buffer.byteLength(text),
    };
    return response.writeHead(reply.status, { ...common, ...reply.headers }).end(text);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    seen,
    close: () => closed(server),
  };
}

function closed(server: Server): Promise<void> {
  server.closeAllConnections();
  return new Promise((resolve) => server.close(() => resolve()));
}

/** An address with no listener. */
export async function freeUrl(): Promise<string> {
  const stub = await startStub(() => ({ status: 200 }));
  await stub.close();
  return stub.url;
}

export type Ran = {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
};

type RunOptions = { readonly input?: string; readonly env?: Record<string, string> };

const environmentOf = ({ env }: RunOptions) => ({
  ...process.env,
  EPOXY_API: "",
  EPOXY_TOKEN: "",
  ...env,
});

/**
 * Runs a command line in this process, with streams and an environment of its own, and its timeouts
 * on the steady clock.
 */
export async function runCli(
  args: readonly string[],
  options: RunOptions & Pick<Io, "createClient"> & { readonly isTerminal?: boolean } = {},
): Promise<Ran> {
  // Loaded here, because the client's tests use only the stub.
  const [{ run }, { createHttpAgent }, { steadyClient }] = await Promise.all([
    import("../../cli/run.ts"),
    import("../../cli/http-agent.ts"),
    import("../support/clients.ts"),
  ]);
  const out = Object.assign(new PassThrough(), { isTTY: options.isTerminal === true });
  const err = new PassThrough();
  const printed = Promise.all([readText(out), readText(err)]);
  const stdin = Readable.from([Buffer.from(options.input ?? "")]);
  const given: Io = {
    stdin,
    stdout: out,
    stderr: err,
    env: environmentOf(options),
    createClient: options.createClient ?? ((given) => steadyClient(given, {}, createHttpAgent)),
  };
  await withIo(given, () => run(args));
  out.end();
  err.end();
  const [stdout, stderr] = await printed;
  return { code: Number(given.exitCode ?? 0), stdout, stderr };
}

/**
 * Runs it as a child process: for signals, file descriptors, and variables that Node reads at its
 * start.
 */
export async function spawnCli(args: readonly string[], options: RunOptions = {}): Promise<Ran> {
  const child = spawn(process.execPath, [launcher, ...args], { env: environmentOf(options) });
  let stdout = "";
  let stderr = "";
  child.stdout.on("data", (chunk) => (stdout += chunk));
  child.stderr.on("data", (chunk) => (stderr += chunk));
  child.stdin.end(options.input ?? "");
  const [code] = (await once(child, "close")) as [number | null];
  return { code, stdout, stderr };
}
