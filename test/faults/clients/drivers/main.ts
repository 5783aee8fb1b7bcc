/** The driver of the TypeScript client. ../README.md has the protocol. */
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import {
  type Cache,
  createClient,
  fromWire,
  type LockHandle,
  RequestError,
  type WireBytes,
} from "../../../../epoxy-client/src/client.ts";
import type { Request, Settings } from "../driver.ts";

const { tokenFile, caFile, certFile, keyFile, traceparent, ...options }: Settings = JSON.parse(
  process.argv[2],
);
const read = (file?: string) => (file === undefined ? undefined : () => readFileSync(file, "utf8"));
const client = createClient({
  ...options,
  traceparent: () => traceparent,
  token: read(tokenFile),
  ca: read(caFile),
  cert: read(certFile),
  key: read(keyFile),
});
const handles = new Map<unknown, { held?: LockHandle; release(): unknown }>();

const send = (id: number, reply: object) => console.log(JSON.stringify({ id, ...reply }));
const decode = (text = "") => Buffer.from(text, "base64");
const encode = (bytes?: WireBytes | null) =>
  bytes == null ? null : Buffer.from(fromWire(bytes)).toString("base64");
const encodeEntry = (
  entry: { key?: WireBytes; value?: WireBytes | null; version?: number } | null,
) => ({
  key: encode(entry?.key),
  value: encode(entry?.value),
  version: entry?.version,
});

function hold(id: number, held: LockHandle, release: () => unknown): object {
  handles.set(id, { held, release });
  held.signal.addEventListener("abort", () => send(id, { event: "lost" }));
  return { token: held.token };
}

function watch(id: number, prefix: Buffer): object {
  const events = client.watch({ prefix, gapFirst: true });
  handles.set(id, { release: () => events.return?.() });
  void (async () => {
    for await (const { event, data } of events) send(id, { event, ...encodeEntry(data) });
  })();
  return {};
}

/** Sends the whole cache after each change. */
async function follow(id: number, prefix: Buffer): Promise<object> {
  const report = () =>
    cache && send(id, { event: "state", entries: [...cache.entries()].map(encodeEntry) });
  let cache: Cache | undefined;
  cache = await client.cache(prefix, { change: report });
  report();
  return {};
}

async function run(id: number, request: Request): Promise<object> {
  const { op, key: k, value: v, expect, delta = 0, handle, ...options } = request;
  const [key, value] = [decode(k), decode(v)];
  switch (op) {
    case "get":
      return encodeEntry(await client.get(key, options));
    case "put":
      return client.put(key, value, options);
    case "delete":
      return client.delete(key);
    case "cas": {
      const { results } = await client.checkAndSet(key, { expectOneOf: [decode(expect)] }, value);
      const [{ ok, version, current }] = results;
      return { ok, version, value: encode(current) };
    }
    case "add":
      return { ok: (await client.add(key, delta)).results[0].ok };
    case "txn": {
      const checks = [{ key, expectOneOf: [null] }];
      const { results } = await client.txn({ checks, commands: [{ kind: "set", key, value }] });
      return { ok: results[0].ok };
    }
    case "putGuarded": {
      const checks = [handles.get(handle).held.check];
      const { results } = await client.txn({ checks, commands: [{ kind: "set", key, value }] });
      return { ok: results[0].ok };
    }
    case "putPair": {
      const commands = ["a", "b"].map((name) => ({ kind: "set", key: `${key}${name}`, value }));
      return { ok: (await client.txn({ checks: [], commands })).results[0].ok };
    }
    case "update":
      return encodeEntry(await client.update(key, (count) => `${Number(count) + 1}`));
    case "register": {
      const registration = await client.register(key, value, options);
      handles.set(id, { release: () => registration.close() });
      return {};
    }
    case "cache":
      return follow(id, key);
    case "list": {
      const { entries } = await client.list({ prefix: key, ...(options as { read?: "local" }) });
      return { entries: entries.map(encodeEntry) };
    }
    case "reserve":
      return { ok: (await client.reserve(key, value)).isMine };
    case "lease": {
      const lease = await client.lease();
      handles.set(id, { release: () => lease.revoke() });
      return {};
    }
    case "lock":
      return new Promise((resolve, reject) => {
        const released: Promise<unknown> = client.lock(
          key,
          options,
          (held) =>
            new Promise<void>((end) =>
              resolve(
                hold(id, held, () => {
                  end();
                  return released;
                }),
              ),
            ),
        );
        released.catch(reject);
      });
    case "elect": {
      const held = await client.elect(key, value, options);
      return hold(id, held, () => held.release());
    }
    case "watch":
      return watch(id, key);
    case "leader":
      for await (const name of client.leader(key)) return { value: encode(name) };
      return {};
    case "isValid":
      return { ok: handles.get(handle)?.held?.isValid() };
    case "release":
      try {
        await handles.get(handle)?.release();
        return {};
      } catch (error) {
        if (error.name !== "AbortError") throw error;
        return { lost: true };
      }
    default:
      throw new Error(`there is no op ${op}`);
  }
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const { id, ...request } = JSON.parse(line);
  try {
    send(id, await run(id, request));
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    send(id, { error: { outcome: error.outcome, code: error.code, message: error.message } });
  }
});
