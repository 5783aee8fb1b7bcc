/** An issuer rotates its signing key under every kind of client of one real server. */
import assert from "node:assert/strict";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { buildDrivers, languages } from "../faults/clients/driver.ts";
import { configFolder } from "../support/certificates.ts";
import { spawnEpoxy } from "../support/epoxy-process.ts";
import { rotatingIssuer } from "../support/issuer.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs, scaled, until } from "../support/wait.ts";
import { withoutGo, withoutPython } from "./toolchains.ts";

test("the clients, the command and the gateway keep their locks and watches, and no call fails", {
  skip: withoutPython || withoutGo,
  timeout: scaled(600_000),
}, async (t) => {
  const startDriver = await buildDrivers();
  const issuer = await rotatingIssuer(t);
  const files = configFolder(t, { tokens: [issuer.entry()] }, { "ca.crt": issuer.served.ca });
  let token = await issuer.sign();
  const tokenFile = join(files.folder, "token");
  writeFileSync(tokenFile, token);
  const redis = await startRedis();
  t.after(() => redis.stop());
  const [api, peer, temporal, gateway] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  const url = `http://${api}`;
  const start = (args: string[], env: object = { EPOXY_TOKEN_FILE: tokenFile, EPOXY_API: url }) => {
    const running = spawnEpoxy(args, { env });
    t.after(() => running.stop("SIGKILL"));
    return running;
  };
  const server = start(["server", "--bootstrap", "--config", files.config], {
    EPOXY_NAME: "paris",
    EPOXY_API_LISTEN: api,
    EPOXY_PEER_LISTEN: peer,
    EPOXY_TEMPORAL: temporal,
    EPOXY_STORE: redis.url,
    NODE_EXTRA_CA_CERTS: join(files.folder, "ca.crt"),
  });
  const consul = (method: string, path: string, body?: string) =>
    fetch(`http://${gateway}/v1/${path}`, { method, body, headers: { "x-consul-token": token } });
  // The gateway skips a write of an equal value, so a watch that opens late needs a new one.
  let writes = 0;
  const change = (key: string, text: string) => consul("PUT", `kv/${key}`, `${text} ${writes++}`);
  await eventually("the server is ready", hangTimeoutMs, async () => {
    assert.equal(server.child.exitCode, null, server.output.stderr);
    return (await fetch(`${url}/readyz`)).ok;
  });

  start(["consul-gateway", `--listen=${gateway}`]);
  const done = join(files.folder, "done");
  const job = 'echo began; until test -e "$0"; do sleep 0.1; done';
  const lockCommand = start(["lock", "locks/command", "--", "sh", "-c", job, done]);
  const watchCommand = start(["watch", "--json", "watched"]);
  const clients = await Promise.all(
    languages.map(async (language) => {
      const driver = startDriver(t, language, { endpoints: [url], tokenFile });
      const lock = await driver.call({ op: "lock", key: `locks/${language}` });
      const watch = await driver.call({ op: "watch", key: "watched" });
      await until("the watch opens", () => watch.events.length > 0);
      return { driver, lock, watch };
    }),
  );
  await until("the job runs", () => lockCommand.output.stdout.includes("began"));
  await eventually("the gateway and the command watch", hangTimeoutMs, async () => {
    const { ok } = await change("watched", "ready");
    return ok && watchCommand.output.stdout.includes("ready");
  });
  const session = (await (await consul("PUT", "session/create", '{"TTL":"60s"}')).json()).ID;
  assert.equal(await (await consul("PUT", `kv/locks/consul?acquire=${session}`)).json(), true);

  // The second rotation comes right after a fetch, so its tokens wait longest. The third also
  // removes the earlier keys, which ends every stream.
  const rotations = ["first", "second", "third"];
  for (const value of rotations) {
    // Three rotations without a pause would refuse renewals for a whole TTL.
    if (value === "third") await sleep(2_000);
    const index = (await consul("GET", "kv/watched")).headers.get("x-consul-index");
    const blocked = value === "third" ? null : consul("GET", `kv/watched?raw&index=${index}`);
    issuer.rotate();
    // It is nearly as long as a JWT may be.
    token = await issuer.sign({ groups: "x".repeat(8_800) });
    if (value === "third") issuer.retire();
    writeFileSync(`${tokenFile}.new`, token);
    renameSync(`${tokenFile}.new`, tokenFile);
    const newWatch = start(["watch", "--json", "late"]);
    const put = start(["put", "command", value]);
    const [renewed, written] = await Promise.all([
      consul("PUT", `session/renew/${session}`),
      consul("PUT", "kv/watched", value),
      ...clients.flatMap(({ driver }) => [
        driver.call({ op: "add", key: "counter", delta: 1 }),
        driver.call({ op: "get", key: "counter" }),
      ]),
    ]);
    assert.deepEqual([renewed.status, await written.text()], [200, "true"]);
    if (blocked !== null) assert.equal(await (await blocked).text(), value);
    assert.equal(await put.exited, 0, put.output.stderr);
    await until("a watch that began with the new token opens", async () => {
      assert.equal(newWatch.child.exitCode, null, newWatch.output.stderr);
      await change("late", value);
      return newWatch.output.stdout.includes(value);
    });
    await until("every watch yields the change", () =>
      clients.every(({ watch }) => watch.events.at(-1)?.value === value),
    );
    await until("the command prints it", () => watchCommand.output.stdout.includes(value));
  }

  assert.match(server.output.stdout + server.output.stderr, /fetched since it was issued/);
  assert.equal(await (await consul("GET", "kv/counter?raw")).text(), "9");
  assert.equal((await (await consul("GET", "kv/locks/consul")).json())[0].Session, session);
  assert.doesNotMatch(watchCommand.output.stdout, /"gap"/);
  for (const { driver, lock, watch } of clients) {
    const seen = watch.events.map(({ event, value }) => value ?? event);
    assert.deepEqual(
      seen.filter((value) => !value.startsWith("ready")),
      ["gap", ...rotations],
    );
    assert.ok((await lock.isValid()) && lock.events.length === 0, driver.language);
    await Promise.all([lock.release(), watch.release()]);
  }
  writeFileSync(done, "");
  assert.equal(await lockCommand.exited, 0, lockCommand.output.stderr);
});
