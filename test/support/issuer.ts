/** An issuer of JWTs for tests, like a Kubernetes cluster or a CI system. */
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { type JWTPayload, SignJWT } from "jose";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { loopback } from "./certificates.ts";

export const IDENTITY = {
  issuer: "https://issuer.test",
  audience: "epoxy",
  subject: "system:serviceaccount:shop:cart",
};
/** In place of the subject of `IDENTITY`. */
export const TEAM = { subject: undefined, subjectPrefix: "system:serviceaccount:shop:" };
/** The server and the chart must agree on these values of `subjectPrefix`. */
export const SUBJECT_PREFIXES = {
  ofTeams: [
    TEAM.subjectPrefix,
    "repo:acme/",
    "repo:acme/app:ref:refs/tags/",
    "spiffe://example.org/ns/shop/",
    "arn:aws:iam::123456789012:role/",
  ],
  ofPlatforms: [
    "/",
    "system:",
    "system:serviceaccount:",
    "repo:",
    "project_path:",
    "spiffe://",
    "spiffe://example.org/",
    "spiffe://example.org/ns/",
    "arn:aws:iam::",
  ],
};

/** Each issuer has a key pair of its own. Its tokens are for `IDENTITY` unless told otherwise. */
export function testIssuer(alg: "ES256" | "RS256" = "ES256") {
  const { publicKey, privateKey } =
    alg === "ES256"
      ? generateKeyPairSync("ec", { namedCurve: "P-256" })
      : generateKeyPairSync("rsa", { modulusLength: 2_048 });
  const kid = randomUUID();
  const jwks = { keys: [{ ...publicKey.export({ format: "jwk" }), kid, alg, use: "sig" }] };
  return {
    publicKey,
    privateKey,
    jwks,
    /** Writes the key set to `jwksFile`, and returns an entry for `tokens` that names the file. */
    entry(jwksFile: string, fields: object = {}) {
      writeFileSync(jwksFile, JSON.stringify(jwks));
      return { scope: "write", ...IDENTITY, jwksFile, ...fields };
    },
    /** A token that is valid for an hour. An undefined claim is left out. Times are in seconds. */
    sign(claims: Record<string, unknown> = {}, header: object = {}): Promise<string> {
      const { issuer: iss, audience: aud, subject: sub } = IDENTITY;
      const exp = Math.floor(Date.now() / 1_000) + 3_600;
      return new SignJWT({ iss, aud, sub, exp, jti: randomUUID(), ...claims } as JWTPayload)
        .setProtectedHeader({ alg, kid, ...header })
        .sign(privateKey);
    },
  };
}

/**
 * Serves a key set over HTTPS on loopback. A process trusts it if NODE_EXTRA_CA_CERTS names a file
 * with `ca`. Replace `respond` to rotate the keys, or to simulate an outage.
 */
export async function serveJwks(t: { after(stop: () => void): void }, jwks: object) {
  const ca = await createCa("issuer CA");
  const respond: RequestListener = (_request, response) => response.end(JSON.stringify(jwks));
  const served = { url: "", ca: ca.cert, fetches: 0, respond };
  const server = createServer(await issue(ca, loopback), (request, response) => {
    served.fetches++;
    served.respond(request, response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  served.url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/jwks`;
  return served;
}

/**
 * An issuer that signs with a key as soon as it publishes it, as Dex does. It goes on publishing
 * the earlier keys until `retire` is called.
 */
export async function rotatingIssuer(t: Parameters<typeof serveJwks>[0]) {
  const signers = [testIssuer()];
  const served = await serveJwks(t, {});
  served.respond = (_request, response) =>
    response.end(JSON.stringify({ keys: signers.flatMap(({ jwks }) => jwks.keys) }));
  return {
    served,
    entry: (fields: object = {}) => ({
      scope: "write",
      ...IDENTITY,
      jwksUrl: served.url,
      ...fields,
    }),
    rotate: () => void signers.unshift(testIssuer()),
    retire: (kept = 1) => void signers.splice(kept),
    sign: (claims: object = {}) =>
      signers[0].sign({ iat: Math.floor(Date.now() / 1_000), ...claims }),
  };
}
