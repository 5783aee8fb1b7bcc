/// <reference lib="esnext.disposable" preserve="true" />
/**
 * `epoxy-testing` and `epoxy/testing`: a server for the tests of programs that use Epoxy
 * (docs/guides/testing.md). Test runners load this file themselves, so it imports nothing of the
 * server.
 */
import { startInThread } from "./thread-client.ts";

export type TestServerOptions = {
  /** The port on 127.0.0.1. Default: a free one. */
  readonly port?: number | undefined;
};
export type AdvanceTimeOptions = {
  /** The leases, or their ids, that are treated as if their holders had kept renewing them. */
  readonly keep?: readonly (string | { readonly id: string })[] | undefined;
};
export type LoseResponseOptions = {
  /** Only a write of a key with this prefix loses its response. Default: any key. */
  readonly prefix?: string | undefined;
  /** Whether the server executes the write. Its caller cannot tell. Default: true. */
  readonly executed?: boolean | undefined;
};
export type TestServer = {
  /** The endpoint for clients, such as `http://127.0.0.1:41234`. */
  readonly url: string;
  /**
   * Lets `ms` milliseconds pass for all leases and TTLs, without a renewal. Resolves once the keys
   * of the expired leases are deleted.
   */
  advanceTime(ms: number, options?: AdvanceTimeOptions): Promise<void>;
  /**
   * Makes the next write of a key fail with `OutcomeUnknown`. The client does not retry it, so the
   * caller gets the error at once. Each call affects one write.
   */
  loseNextResponse(options?: LoseResponseOptions): Promise<void>;
  /** Closes the port and all connections, and discards the data. Further calls do nothing. */
  close(): Promise<void>;
  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
};

/** Before Node 24, a VM context such as Jest's lacks the symbol. Compilers use this fallback. */
const asyncDispose: typeof Symbol.asyncDispose =
  Symbol.asyncDispose ?? (Symbol.for("Symbol.asyncDispose") as typeof Symbol.asyncDispose);

/**
 * Starts a new, empty cluster of one datacenter, with the real replica and routes on a store in
 * memory. It accepts writes when this resolves, and keeps the process alive until it is closed.
 */
export async function startTestServer(options: TestServerOptions = {}): Promise<TestServer> {
  const { url, call, close } = await startInThread(options);
  return {
    url,
    async advanceTime(ms, { keep, ...others } = {}) {
      // A lease's handle has methods, so it cannot be sent to another thread.
      const ids = Array.isArray(keep) ? keep.map((lease) => lease?.id ?? lease) : keep;
      await call("advanceTime", { ...others, ms, keep: ids });
    },
    loseNextResponse: (given = {}) => call("loseNextResponse", given),
    close,
    [asyncDispose]: close,
  };
}
