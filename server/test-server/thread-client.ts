/**
 * Runs test servers in a worker thread, where a test's fake timers, module mocks and HTTP
 * interceptors cannot affect them. All servers share the thread, so their code is loaded once. This
 * file sets no timer, because the test may have replaced them.
 */
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import type { Control, ThreadCall, ThreadMessage } from "./messages.ts";

const here = fileURLToPath(import.meta.url);
/** This module runs compiled in `dist/server/test-server/`, or in a bundle beside the thread's. */
const BUNDLES = here.endsWith("thread-client.js") ? "../../testing-bundle" : ".";
const THREAD_FILE = join(
  dirname(here),
  here.endsWith(".ts") ? "thread-from-source.mjs" : `${BUNDLES}/thread.js`,
);

type Done = Extract<ThreadMessage, { kind: "done" }>;
type Thread = {
  send(call: ThreadCall): Promise<Done>;
  /** Keeps the thread and the process alive. @returns a function that releases them */
  retain(): () => void;
};
type RemoteServer = {
  readonly url: string;
  call(method: Control, options: unknown): Promise<void>;
  close(): Promise<void>;
};

let shared: Thread | null = null;

/** Starts a server in the shared thread. */
export async function startInThread(options: unknown): Promise<RemoteServer> {
  shared ??= startThread();
  const { send, retain } = shared;
  const release = retain();
  const { id: server, url } = await send({ method: "start", options }).catch((error: unknown) => {
    release();
    throw error;
  });
  let closing: Promise<unknown> | null = null;
  return {
    url,
    async call(method, given) {
      if (closing !== null) throw new Error(`${method}: the test server at ${url} is closed`);
      await send({ method, server, options: given });
    },
    async close() {
      closing ??= send({ method: "close", server }).finally(release);
      await closing;
    },
  };
}

function startThread(): Thread {
  // The test runner's flags and NODE_OPTIONS would load its hooks into the thread too.
  const worker = new Worker(THREAD_FILE, { execArgv: [], env: {} });
  const pending = new Map<number, { resolve(done: Done): void; reject(error: Error): void }>();
  let lastId = 0;
  let users = 0;
  let failure: Error | null = null;

  const retire = () => {
    if (shared === thread) shared = null;
  };
  worker.on("message", (message: ThreadMessage) => {
    if (message.kind === "idle") {
      // Only this side knows whether a start is on its way to the thread.
      if (users > 0) return;
      retire();
      return void worker.terminate();
    }
    const caller = pending.get(message.id);
    pending.delete(message.id);
    if (message.kind === "done") caller?.resolve(message);
    else caller?.reject(new (message.isMisuse ? TypeError : Error)(message.message));
  });
  worker.on("error", (cause: Error) => {
    retire();
    failure = new Error(`the thread of the test servers has failed: ${cause.message}`, { cause });
    // Otherwise the only sign of the bug would be refused connections.
    if (pending.size === 0) throw failure;
    for (const { reject } of pending.values()) reject(failure);
    pending.clear();
  });

  const thread: Thread = {
    send: (call) =>
      new Promise((resolve, reject) => {
        if (failure !== null) return reject(failure);
        worker.postMessage({ ...call, id: ++lastId });
        pending.set(lastId, { resolve, reject });
      }),
    retain() {
      if (users++ === 0) worker.ref();
      return () => {
        if (--users === 0) worker.unref();
      };
    },
  };
  return thread;
}
