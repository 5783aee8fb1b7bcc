/**
 * A server with the chart's settings for IPv6: the wildcard address, mutual TLS, and URLs with
 * addresses in brackets.
 */
import assert from "node:assert/strict";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { runServer } from "../../server/run-server.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { runCli } from "../cli/api-stub.ts";
import { configFolder } from "../support/certificates.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/steady-cluster.ts";
import { useSteadySystemClock } from "../support/steady-server.ts";

const hasIpv6 = Object.values(networkInterfaces()).some((addresses) =>
  addresses?.some(({ address }) => address === "::1"),
);

test("a server on [::] serves clients on both families, and peers on IPv6", {
  skip: !hasIpv6 && "no IPv6 loopback",
}, async (t) => {
  useSteadySystemClock(t);
  const ca = await createCa("test");
  const { cert, key } = await issue(ca, ["::1", "127.0.0.1"]);
  const { folder } = configFolder(t, {}, { ca: ca.cert, cert, key });
  const [redis, [api, peer, temporal]] = await Promise.all([startRedis(), freePorts(3)]);
  const token = crypto.randomUUID();
  const environment = {
    EPOXY_NAME: "paris",
    EPOXY_STORE: redis.url,
    EPOXY_TEMPORAL: `127.0.0.1:${temporal}`,
    EPOXY_LOG_LEVEL: "silent",
    EPOXY_API_LISTEN: `[::]:${api}`,
    EPOXY_API_URL: `https://[::1]:${api}`,
    EPOXY_ADMIN_TOKEN: token,
    EPOXY_PEER_LISTEN: `[::]:${peer}`,
    EPOXY_PEER_URL: `https://[::1]:${peer}`,
    EPOXY_PEER_SECRET: crypto.randomUUID(),
    EPOXY_API_TLS_CERT: join(folder, "cert"),
    EPOXY_API_TLS_KEY: join(folder, "key"),
    EPOXY_PEER_TLS_CERT: join(folder, "cert"),
    EPOXY_PEER_TLS_KEY: join(folder, "key"),
    EPOXY_PEER_TLS_CA: join(folder, "ca"),
  };
  const running = runServer(loadSettings({ flags: { bootstrap: true }, environment }));
  t.after(async () => {
    process.emit("SIGTERM");
    await running.finally(() => redis.stop());
  });
  const epoxy = (host: string, ...args: string[]) =>
    runCli(args, {
      env: {
        EPOXY_API: `https://${host}:${api}`,
        EPOXY_TOKEN: token,
        EPOXY_CA_FILE: join(folder, "ca"),
      },
    });

  await until("it serves", async () => (await epoxy("[::1]", "put", "a", "six")).code === 0);
  assert.match((await epoxy("127.0.0.1", "get", "a")).stdout, /^six/);
  // Under another name, the server takes its own peer URL for another datacenter's, and queries it.
  const { code, stdout, stderr } = await epoxy(
    "[::1]",
    "init",
    `other=${environment.EPOXY_PEER_URL}`,
    "--single",
    "--if-new",
  );
  assert.deepEqual([code, /exists already/.test(stdout)], [0, true], stderr);
});
