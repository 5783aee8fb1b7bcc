/** `epoxy doctor` reports certificate files that would isolate a datacenter at its next restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { silentLog } from "../server/fake-replica.ts";
import { configFolder, intermediateCa, loopback } from "../support/certificates.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

test("doctor reports a refused reload with its file and cause", async (t) => {
  const root = await createCa("root");
  const issuing = await intermediateCa(root, "issuing");
  const { cert, key } = await issue(issuing, loopback);
  const paths = { peerTlsCert: "peer.pem", peerTlsKey: "peer.key", peerTlsCa: "ca.pem" };
  const { config, write } = configFolder(t, paths, {
    "peer.pem": cert + issuing.cert,
    "peer.key": key,
    "ca.pem": root.cert,
  });
  const again = () => loadSettings({ flags: { config }, environment: {} });
  const stop = new AbortController();
  t.after(() => stop.abort());
  const { settingsProblems } = followSettings({
    settings: again(),
    again,
    log: silentLog,
    signal: stop.signal,
  });
  const { places } = await servedCluster(t, { settingsProblems });
  write({ "ca.pem": issuing.cert });
  process.emit("SIGHUP");
  const { stdout, code } = await runCli(["doctor", "--api", places[0].apiUrl], {
    env: { EPOXY_TOKEN: adminToken },
  });
  assert.equal(code, 1);
  assert.match(
    stdout,
    /BAD\s+datacenter 1 \(.*\) settings\s+the last reload was refused: .*ca\.pem has the intermediate CA/,
  );
});
