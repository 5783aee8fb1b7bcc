/** Short-lived JWTs for the clients, so that tokens expire and keys rotate during the faults. */
import { mkdtempSync, renameSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Api, apiAt } from "../../support/api.ts";
import { acceptedFor } from "../../support/expiry.ts";
import { rotatingIssuer } from "../../support/issuer.ts";
import { deleteAtExit } from "../../support/leftovers.ts";
import { scaled, until } from "../../support/wait.ts";
import type { TortureCluster } from "../torture/cluster.ts";
import type { Ending } from "./driver.ts";

/** Shorter than the bound on a watch's pause, so that tokens expire within its failover. */
const LIFETIME_MS = scaled(10_000);
const ROTATION_MS = 1_000;
export const ADMIN_TOKEN = "the-token-of-the-campaign-itself";

/** For the campaign's own requests. A server without tokens ignores their token. */
export function adminApi(cluster: TortureCluster, datacenter: number): Api {
  return apiAt(cluster.api(datacenter).url, (url, method, path, options) => {
    const headers = { ...options?.headers, authorization: `Bearer ${ADMIN_TOKEN}` };
    return cluster.send(url, method, path, { ...options, headers });
  });
}

export type Issuer = Awaited<ReturnType<typeof startIssuer>>;

/** Call it before the servers start, which is when they read the issuer's CA. */
export async function startIssuer(t: Ending) {
  const issuer = await rotatingIssuer(t);
  const folder = mkdtempSync(join(tmpdir(), "epoxy-identity-"));
  deleteAtExit(folder);
  const [caFile, tokenFile] = [join(folder, "ca.crt"), join(folder, "token")];
  writeFileSync(caFile, issuer.served.ca);
  process.env["NODE_EXTRA_CA_CERTS"] = caFile;
  t.after(() => delete process.env["NODE_EXTRA_CA_CERTS"]);
  const renew = async () => replace(tokenFile, await issuer.sign(acceptedFor(LIFETIME_MS)));
  await renew();
  const timer = setInterval(renew, ROTATION_MS);
  t.after(() => clearInterval(timer));
  return {
    /** It has the clients' current JWT. */
    tokenFile,
    /** Signs with a new key at once, and removes all but the previous one. */
    rotateKey(): Promise<void> {
      issuer.rotate();
      issuer.retire(2);
      return renew();
    },
    /** Makes every server require a token. */
    async require(cluster: TortureCluster): Promise<void> {
      const tokens = [{ scope: "admin", token: ADMIN_TOKEN }, issuer.entry()];
      replace(cluster.configFile, JSON.stringify({ tokens }));
      const asClient = { authorization: `Bearer ${await issuer.sign()}` };
      for (const api of cluster.datacenters.map(cluster.api)) {
        const statusOf = async (headers = {}) =>
          (await api.get("none", "local", { headers })).status;
        await until(
          `${api.url} requires a token, and accepts a JWT`,
          async () => (await statusOf()) === 401 && (await statusOf(asClient)) === 404,
        );
      }
    },
  };
}

function replace(path: string, text: string): void {
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}
