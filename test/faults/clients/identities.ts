/** Short-lived JWTs for the clients, so that tokens expire and rotate during the faults. */
import { mkdtempSync, renameSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Api, apiAt } from "../../support/api.ts";
import { acceptedFor } from "../../support/expiry.ts";
import { testIssuer } from "../../support/issuer.ts";
import { deleteAtExit } from "../../support/leftovers.ts";
import { scaled, until } from "../../support/wait.ts";
import type { TortureCluster } from "../torture/cluster.ts";
import type { Ending } from "./driver.ts";

/** Shorter than a fault of the campaign, and longer than the failover that it measures. */
const LIFETIME_MS = scaled(15_000);
const ROTATION_MS = 1_000;
export const ADMIN_TOKEN = "the-token-of-the-campaign-itself";

/** For the campaign's own requests. A server without tokens ignores their token. */
export function adminApi(cluster: TortureCluster, datacenter: number): Api {
  return apiAt(cluster.api(datacenter).url, (url, method, path, options) => {
    const headers = { ...options?.headers, authorization: `Bearer ${ADMIN_TOKEN}` };
    return cluster.send(url, method, path, { ...options, headers });
  });
}

/** Makes every server require a token. @returns the file that has the clients' current JWT */
export async function requireIdentity(t: Ending, cluster: TortureCluster): Promise<string> {
  const issuer = testIssuer();
  const folder = mkdtempSync(join(tmpdir(), "epoxy-identity-"));
  deleteAtExit(folder);
  const file = (name: string) => join(folder, name);
  const replace = (path: string, text: string) => {
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
  };
  const tokens = [{ scope: "admin", token: ADMIN_TOKEN }, issuer.entry(file("jwks.json"))];
  replace(cluster.configFile, JSON.stringify({ tokens }));
  const asClient = { authorization: `Bearer ${await issuer.sign()}` };
  for (const api of cluster.datacenters.map(cluster.api)) {
    const statusOf = async (headers = {}) => (await api.get("none", "local", { headers })).status;
    await until(
      `${api.url} requires a token, and accepts a JWT`,
      async () => (await statusOf()) === 401 && (await statusOf(asClient)) === 404,
    );
  }
  const rotate = async () => replace(file("token"), await issuer.sign(acceptedFor(LIFETIME_MS)));
  await rotate();
  const timer = setInterval(rotate, ROTATION_MS);
  t.after(() => clearInterval(timer));
  return file("token");
}
