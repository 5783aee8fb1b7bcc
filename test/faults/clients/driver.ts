/** Builds and runs the programs in drivers/, which make the calls of a test with each client. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { root } from "../../../scripts/setup/run.mjs";
import { noTelemetry } from "../../../scripts/tools.mjs";
import { installPythonClient } from "../../clients/toolchains.ts";
import { deleteAtExit, killAtExit } from "../../support/leftovers.ts";

export const languages = ["TypeScript", "Python", "Go"] as const;
export type Language = (typeof languages)[number];
export type Ending = { after(run: () => unknown): void };

/** The options of the client. The token and the certificates are named by their files. */
export type Settings = {
  readonly endpoints: readonly string[];
  readonly timeoutMs?: number;
  readonly readFromLearners?: boolean;
  readonly traceparent?: string;
  readonly tokenFile?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
};
/** Keys and values are binary strings, with one character for each byte. */
export type Request = {
  readonly op: string;
  readonly key?: string;
  readonly value?: string;
  readonly expect?: string;
  readonly delta?: number;
  readonly read?: "local" | "optimistic" | "linearizable";
  readonly maxAgeMs?: number;
  readonly ttlMs?: number;
  readonly waitMs?: number;
  readonly limit?: number;
  readonly ordered?: boolean;
  readonly handle?: number;
};
export type Reply = {
  readonly ok?: boolean;
  readonly key?: string;
  readonly value?: string | null;
  readonly version?: number;
  readonly token?: number;
  /** Of a release: the lock was lost before it. */
  readonly lost?: boolean;
  readonly entries?: readonly Reply[];
  readonly event?: "put" | "delete" | "gap" | "lost" | "state";
};
/** A lock, a lease, a registration, a watch or a cache. */
export type Handle = Reply & {
  /** Grows as the events arrive. `atMs` is on the clock of `performance.now()`. */
  readonly events: readonly (Reply & { readonly atMs: number })[];
  isValid(): Promise<boolean>;
  release(): Promise<Reply>;
  /** Writes the key in a transaction with the lock's check. Resolves with whether it applied. */
  putGuarded(key: string): Promise<boolean>;
};
export type Driver = {
  readonly language: Language;
  /** @throws CallFailed */
  call(request: Request): Promise<Handle>;
  signal(name: NodeJS.Signals): void;
};
export type StartDriver = (t: Ending, language: Language, settings: Settings) => Driver;

type Failure = { readonly outcome: "nothing" | "unknown"; readonly code: string; message: string };

/** An error that the client documents. Any other error ends its driver. */
export class CallFailed extends Error {
  readonly outcome: Failure["outcome"];
  readonly code: string;
  constructor(language: Language, { outcome, code, message }: Failure) {
    super(`${language}: ${message}`);
    this.outcome = outcome;
    this.code = code;
  }
}

/** For `catch`: ignores a failed call, and throws any other error. */
export function unlessFailed(error: unknown): undefined {
  if (!(error instanceof CallFailed)) throw error;
}

/** @param checkout the one whose drivers and clients are built */
export async function buildDrivers(checkout: string = root): Promise<StartDriver> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-drivers-"));
  deleteAtExit(folder);
  const sources = join(checkout, "test", "faults", "clients", "drivers");
  const [python] = await Promise.all([
    installPythonClient(folder, [join(checkout, "clients", "python")]),
    promisify(execFile)("go", ["build", "-buildvcs=false", "-o", join(folder, "driver")], {
      cwd: sources,
      env: { ...process.env, ...noTelemetry },
    }),
  ]);
  const commands = {
    TypeScript: [process.execPath, "--import", "tsx", join(sources, "main.ts")],
    Python: [python, join(sources, "main.py")],
    Go: [join(folder, "driver")],
  };
  return (t, language, settings) =>
    startDriver(t, language, [...commands[language], JSON.stringify(settings)]);
}

/** A JSON replacer or reviver that converts the fields with bytes. */
const convertBytes = (convert: (text: string) => string) => (name: string, value: unknown) =>
  ["key", "value", "expect"].includes(name) && typeof value === "string" ? convert(value) : value;

function startDriver(t: Ending, language: Language, [program, ...args]: string[]): Driver {
  const child = spawn(program, args, {
    // The preloads of a torture cluster are only for its own processes.
    env: { ...process.env, NODE_OPTIONS: "", LD_PRELOAD: "" },
    stdio: ["pipe", "pipe", "inherit"],
  });
  killAtExit(child);
  const exited = once(child, "close");
  t.after(() => child.kill("SIGKILL") && exited);
  child.stdin.on("error", () => undefined);
  const receivers: ((reply: Reply & { readonly error?: Failure }) => void)[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => {
    const { id, ...reply } = JSON.parse(line, convertBytes(atob));
    receivers[id](reply);
  });
  const call: Driver["call"] = (request) =>
    new Promise((resolve, reject) => {
      const id = receivers.length;
      const events: Handle["events"][number][] = [];
      const isValid = async () => (await call({ op: "isValid", handle: id })).ok === true;
      const release = () => call({ op: "release", handle: id });
      const putGuarded = async (key: string) =>
        (await call({ op: "putGuarded", handle: id, key, value: `${id}` })).ok === true;
      receivers.push(({ error, ...reply }) => {
        if (error !== undefined) reject(new CallFailed(language, error));
        else if (reply.event !== undefined) events.push({ ...reply, atMs: performance.now() });
        else resolve({ ...reply, events, isValid, release, putGuarded });
      });
      void exited.then(() => reject(new Error(`the ${language} driver has exited`)));
      child.stdin.write(`${JSON.stringify({ id, ...request }, convertBytes(btoa))}\n`);
    });
  return { language, call, signal: (name) => void child.kill(name) };
}
