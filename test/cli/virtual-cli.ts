/** The command line at the first of three datacenters, in virtual time. */
import type { TestContext } from "node:test";
import type { Client, ClientOptions } from "../../epoxy-client/src/client.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { runCli } from "./api-stub.ts";

export async function virtualCli(t: TestContext) {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const afterReads: (() => Promise<unknown>)[] = [];
  const createClient = (options: ClientOptions): Client => {
    const client = virtualClient(t, options);
    return {
      ...client,
      get: (...args) => client.get(...args).finally(() => afterReads.shift()?.()),
    };
  };
  return {
    cluster,
    client: virtualClient(t, { endpoints: [urlOf(1)] }),
    /** A client of another datacenter. */
    rival: virtualClient(t, { endpoints: [urlOf(2)] }),
    run: (words: string, input = "") =>
      runCli(words.split(" "), { env: { EPOXY_API: urlOf(1) }, input, createClient }),
    /** Pauses a command after its next read of a key, until `work` is done. */
    afterNextRead: (work: () => Promise<unknown>) => void afterReads.push(work),
  };
}
