/** The error for an address where no client API responds names the address and the likely cause. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { freeUrl, runCli, startStub } from "./api-stub.ts";

test("explains an https URL of a plain HTTP server, and names the target of a redirect", async (t) => {
  const stub = await startStub(() => ({
    status: 301,
    headers: { location: "https://kv.example/v1" },
  }));
  t.after(() => stub.close());
  const [tls, put, backup] = await Promise.all([
    runCli(["get", "k", "--api", stub.url.replace("http:", "https:")]),
    runCli(["put", "k", "v", "--api", stub.url]),
    runCli(["backup", "/none/file", "--api", stub.url]),
  ]);
  assert.match(tls.stderr, /does not speak TLS: does its address begin with http:\/\/\?/);
  assert.match(
    put.stderr,
    /^epoxy: http:\/\/127\.0\.0\.1:\d+ responded with 301 .*https:\/\/kv\.example\/v1/,
  );
  assert.ok(
    backup.stderr.includes(`${stub.url} responded with 301: it redirects to https://kv.example/v1`),
    backup.stderr,
  );
});

test("a server that is not Epoxy is reported, and no key is called absent", async (t) => {
  const login = await startStub(() => ({
    status: 200,
    body: "<!doctype html>",
    headers: { "content-type": "text/html" },
  }));
  const other = await startStub(() => ({ status: 404, body: { error: "not found" } }));
  t.after(() => Promise.all([login.close(), other.close()]));
  const [html, missing] = await Promise.all(
    [login, other].map(({ url }) => runCli(["get", "k", "--timeout", "1", "--api", url])),
  );
  assert.ok(html?.stderr.includes(`${login.url} does not respond as Epoxy does`), html?.stderr);
  assert.ok(missing?.stderr.includes(other.url), missing?.stderr);
  assert.deepEqual([html?.code, missing?.code], [1, 1]);
});

test("accepts a URL with a password, and never prints the password", async (t) => {
  const stub = await startStub(() => ({ status: 200, body: { key: "k", value: "v", version: 1 } }));
  t.after(() => stub.close());
  const send = (api: string, command = ["get", "k"]) =>
    runCli([...command, "--timeout", "1", "--api", api]);
  const [works, ...failed] = await Promise.all([
    send(stub.url.replace("//", "//u:canary@")),
    send("http://u:canary@127.0.0.1:1"),
    send("u:canary@127.0.0.1:1", ["backup", "/none/file"]),
    send("http://u:canary@127.0.0.1:1", ["doctor"]),
    send("http://u:can/ary@127.0.0.1:1"),
    runCli(["config", "check"], { env: { EPOXY_TEMPORAL_UI: "http://u:canary@127.0.0.1:1" } }),
  ]);
  assert.deepEqual([works?.code, works?.stdout], [0, "v"], works?.stderr);
  for (const { stdout, stderr } of failed) {
    assert.match(stdout + stderr, /127\.0\.0\.1:1/);
    assert.doesNotMatch(stdout + stderr, /canary|ary@/);
  }
});

test("doctor reports an expired peer certificate", async (t) => {
  const dayMs = 86_400_000;
  const old = await issue(await createCa("ours"), ["far.example"], {
    fromMs: Date.now() - 9 * dayMs,
    days: 8,
  });
  const peer = createServer(old).listen(0, "127.0.0.1");
  await once(peer, "listening");
  t.after(() => peer.close());
  const peerUrl = `https://127.0.0.1:${(peer.address() as AddressInfo).port}`;
  const member = { id: 1, name: "dc-1", status: "active", peerUrl, apiUrl: "http://127.0.0.1:1" };
  const body = {
    clusterId: "c",
    name: "c",
    epoch: 1,
    coordinator: 1,
    replica: { id: 1, status: "active" },
    replicas: [member],
  };
  const stub = await startStub(() => ({ status: 200, body: { ...body, reconfiguration: null } }));
  t.after(() => stub.close());
  const { stdout, code } = await runCli(["doctor", "--api", stub.url]);
  assert.equal(code, 1);
  assert.match(
    stdout,
    /BAD\s+datacenter 1 \(dc-1\) certificate\s+has expired on \d{4}-\d\d-\d\d\n/,
  );
  assert.match(stdout, /certificate: renew it with this name, or change the URL\n/);
});

test("--api takes the list that EPOXY_API takes, and an empty one is refused", async (t) => {
  const stub = await startStub(({ url }) => ({
    status: 200,
    body:
      url === "/healthz"
        ? { status: "ok" }
        : { instance: "1.1", results: [{ ok: true, version: 1 }] },
  }));
  t.after(stub.close);
  const dead = await freeUrl();
  for (const list of [
    `${dead},${stub.url}`,
    `${dead}, ${stub.url},`,
    `${dead},${stub.url}`.replaceAll("http://", ""),
  ]) {
    assert.equal((await runCli(["--api", list, "put", "a", "1"])).code, 0, list);
    const { stdout } = await runCli(["health", "--live", "--api", list]);
    assert.match(stdout, new RegExp(`^${dead}: no response.*\n${stub.url}: live\n$`));
    assert.equal((await runCli(["health", "--live"], { env: { EPOXY_API: list } })).stdout, stdout);
  }
  assert.equal(
    (await runCli(["--api", stub.url.replace("//", "//user:pass,word@"), "put", "a", "1"])).code,
    0,
  );
  for (const list of ["", ","])
    assert.match((await runCli(["--api", list, "get", "a"])).stderr, /is not an http/);
});
