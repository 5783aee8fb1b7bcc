/** A private CA. Node reads NODE_EXTRA_CA_CERTS at its start, so each command needs a process. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runCli, spawnCli, startStub } from "./api-stub.ts";

test("a private certificate: the error names the missing setting, and with it the command works", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-tls-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const key = join(folder, "key.pem");
  const cert = join(folder, "cert.pem");
  const kind = [
    "-newkey",
    "ec",
    "-pkeyopt",
    "ec_paramgen_curve:prime256v1",
    "-nodes",
    "-subj",
    "/CN=epoxy",
  ];
  const files = ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert];
  execFileSync("openssl", ["req", "-x509", ...kind, ...files], { stdio: "ignore" });
  const server = createServer(
    { key: readFileSync(key), cert: readFileSync(cert) },
    (_request, response) => response.end('{"key":"k","value":"v","version":1}'),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  const get = (host: string, env: Record<string, string>) =>
    spawnCli(["get", "k", "--api", `https://${host}:${port}`], { env });
  const [unknown, known, misnamed] = await Promise.all([
    get("127.0.0.1", {}),
    get("127.0.0.1", { NODE_EXTRA_CA_CERTS: cert }),
    get("localhost", { NODE_EXTRA_CA_CERTS: cert }),
  ]);
  assert.equal(unknown.code, 4);
  assert.match(unknown.stderr, /https:\/\/127\.0\.0\.1:\d+ .*\n.*NODE_EXTRA_CA_CERTS/);
  assert.deepEqual([known.code, known.stdout], [0, "v"], known.stderr);
  assert.match(misnamed.stderr, /its certificate is for other names/);

  // A healthy datacenter, seen from a shell without the CA certificate.
  const member = {
    id: 2,
    name: "dc-2",
    status: "active",
    peerUrl: "http://p:2",
    apiUrl: `https://127.0.0.1:${port}`,
  };
  const body = {
    clusterId: "c",
    name: "c",
    epoch: 1,
    coordinator: 2,
    replica: { id: 1, status: "active" },
    replicas: [member],
  };
  const first = await startStub(() => ({ status: 200, body: { ...body, reconfiguration: null } }));
  t.after(() => first.close());
  const doctor = await runCli(["doctor", "--api", first.url]);
  const [advice = "", ...more] = doctor.stdout
    .split("\n")
    .filter((line) => line.startsWith("datacenter 2"));
  assert.match(
    advice,
    /^datacenter 2 \(dc-2\): .*set NODE_EXTRA_CA_CERTS to the file with that CA's certificate \(PEM\)\.$/,
  );
  assert.doesNotMatch(`${advice}${more}`, /replace|takeover|start/);
});
