/** Runs the calls of a test in a process whose resolver is name-server.c. */
import dns from "node:dns";
import { promisify } from "node:util";
import { lookup, lookupOrLastKnown } from "../../lib/dns/lookup.ts";

export const calls = {
  lookup: (host: string, options = {}) => promisify(lookup)(host, options),
  lookupOrLastKnown: (host: string) => promisify(lookupOrLastKnown)(host, {}),
  /** As Temporal's gRPC client and the application's own sockets resolve a name. */
  builtIn: (host: string) => dns.promises.lookup(host, { all: true }),
  setExecPath: (path: string) => {
    process.execPath = path;
  },
  addAlias(alias: string, host: string) {
    const original = dns.lookup;
    dns.lookup = (name, ...rest) => original(name === alias ? host : name, ...rest);
  },
  async peer(url: string) {
    const { createConnectPeer } = await import("../../server/peers/connect.ts");
    const { live } = await import("../../server/access/live.ts");
    const { host, hostname, protocol, port } = new URL(url);
    (await promisify(createConnectPeer(live(null)))({ host, hostname, protocol, port })).destroy();
  },
  async client(url: string) {
    const { createClient } = await import("../../epoxy-client/src/client.ts");
    await createClient({ endpoints: [url] }).raw("/healthz");
  },
  async backup(url: string) {
    const { download } = await import("../../cli/commands/backup-download.ts");
    await download(
      { url, token: null, tls: {} },
      { allowsStale: true, showsProgress: false, isClean: () => true },
    );
  },
  async store(url: string) {
    const { inspectStore } = await import("../../server/store/open.ts");
    await (await inspectStore(url)).isReady();
  },
  async pingAfterReconnect(host: string, port: number) {
    const { createRedis } = await import("../../store/redis/connection.ts");
    const redis = createRedis({ host, port }).on("error", () => {});
    await redis.ping();
    redis.disconnect(true);
    await new Promise((resolve) => redis.once("ready", resolve));
    return redis.ping();
  },
  async temporal(address: string) {
    const { openClient } = await import("../../server/temporal/connection.ts");
    await openClient(
      { cluster: "c", address, namespace: "default" },
      console,
    ).client.connection.ensureConnected();
  },
};

process.on("message", async ({ id, name, args }) => {
  try {
    process.send({ id, value: await calls[name](...args) });
  } catch (error) {
    process.send({ id, error: { ...error, message: error.message } });
  }
});
