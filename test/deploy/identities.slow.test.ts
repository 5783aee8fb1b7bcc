/** Follows docs/operating/identities.md with real servers, and an issuer on loopback. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { parseEnv, promisify } from "node:util";
import { parse } from "yaml";
import { onPath } from "../../scripts/tools.mjs";
import { startStub } from "../cli/api-stub.ts";
import { configFolder } from "../support/certificates.ts";
import { spansOf, textOf } from "../support/doc-blocks.ts";
import { serveJwks, testIssuer } from "../support/issuer.ts";
import { until } from "../support/wait.ts";
import { noHelm } from "./chart/helm.ts";
import { blockWith, PAGE, workstation } from "./identities-guide.ts";
import { etcEpoxy, startDeployed, startRelease } from "./server-process.ts";

const { identities } = parse(blockWith("&cart").text, { merge: true });
const cart = { iss: identities[0].issuer };

test("a release accepts every region's tokens, and follows its values without a restart", {
  skip: noHelm,
}, async (t) => {
  const [paris, tokyo, osaka, next] = Array.from({ length: 4 }, () => testIssuer());
  const keySets = { paris: paris.jwks, tokyo: tokyo.jwks, osaka: osaka.jwks };
  const { put, upgrade, etc } = await startRelease(t, { identities, keySets });
  const statuses = () =>
    Promise.all(
      [paris, tokyo, osaka, next].map(async (each) => put("carts/ada", await each.sign(cart))),
    );
  assert.deepEqual(await statuses(), [200, 200, 200, 401]);
  assert.equal(await put("orders/1", await paris.sign(cart)), 403);

  await upgrade({ identities, keySets: { ...keySets, paris: next.jwks } });
  await until("the key has rotated", async () => `${await statuses()}` === "401,200,200,200");
  await upgrade({ identities: identities.slice(1, 2), keySets });
  await until("the entries are gone", async () => `${await statuses()}` === "401,200,401,401");
  await upgrade({ ...parse(blockWith("&shop").text, { merge: true }), keySets });
  const putAs = async (account: string) =>
    put("shop/a", await osaka.sign({ ...cart, sub: `system:serviceaccount:${account}` }));
  await until("a new service writes", async () => (await putAs("shop:new")) === 200);
  assert.equal(await putAs("shop-test:new"), 401);
  for (const name of ["admin-token", "write-token"])
    assert.equal(await put("orders/1", etc.read(name)), 200);
});

test("the CI job writes with its OIDC token, and another repository's job does not", {
  skip: noHelm || (!(onPath("curl") && onPath("jq")) && "curl or jq is missing"),
}, async (t) => {
  const [entry] = parse(blockWith("jwksUrl").text).identities;
  const github = testIssuer("RS256");
  const keys = await serveJwks(t, github.jwks);
  const { folder } = configFolder(t, {}, { "ca.crt": keys.ca });
  const { url, put, etc } = await startRelease(
    t,
    { identities: [{ ...entry, jwksUrl: keys.url }] },
    { NODE_EXTRA_CA_CERTS: join(folder, "ca.crt") },
  );
  const claims = { iss: entry.issuer, aud: entry.audience, sub: entry.subject };
  const value = await github.sign(claims);
  await until("the keys are fetched", async () => (await put("releases/a", value)) === 200);

  const runner = await startStub(() => ({ status: 200, body: { value } }));
  t.after(() => runner.close());
  const { cwd, env } = workstation(t);
  const [{ run }] = parse(blockWith("id-token").text).jobs.publish.steps;
  await promisify(execFile)("bash", ["-eo", "pipefail", "-c", run], {
    env: {
      ...env,
      RUNNER_TEMP: cwd,
      GITHUB_SHA: "abc",
      ACTIONS_ID_TOKEN_REQUEST_URL: `${runner.url}/?job=1`,
      ACTIONS_ID_TOKEN_REQUEST_TOKEN: "runner",
      EPOXY_API: url,
      EPOXY_CA_FILE: join(etc.folder, "secrets/ca.crt"),
    },
  });
  assert.deepEqual(
    runner.seen.map((each) => [each.url, each.headers.authorization]),
    [[`/?job=1&audience=${entry.audience}`, "Bearer runner"]],
  );
  const sub = entry.subject.replace("/shop@5678", "/blog@5679");
  assert.equal(await put("releases/shop", await github.sign({ ...claims, sub })), 401);
});

const production = parse(textOf("deploy/compose/production.yaml"), { merge: true }).services.epoxy;
const [, unitVariable] = /^Environment=(EPOXY_CONFIG=.*)$/m.exec(
  textOf("deploy/systemd/epoxy.service"),
);
for (const [name, variables] of Object.entries({
  systemd: parseEnv(`${unitVariable}\n${textOf("deploy/settings/epoxy.env")}`),
  "Docker Compose": {
    ...parseEnv(spansOf(PAGE).find((span) => span.startsWith("EPOXY_CONFIG="))),
    ...production.environment,
  },
})) {
  test(`with ${name}, the config file adds an identity to the static tokens`, async (t) => {
    const issuer = testIssuer();
    const etc = await etcEpoxy(t);
    const { keySet: jwksFile, ...entry } = identities[0];
    etc.write(variables.EPOXY_CONFIG, JSON.stringify({ tokens: [{ ...entry, jwksFile }] }));
    etc.write(join(variables.EPOXY_CONFIG, "..", jwksFile), JSON.stringify(issuer.jwks));
    const { put } = await startDeployed(t, etc, { ...variables, EPOXY_NAME: "paris" });
    assert.equal(await put("carts/ada", await issuer.sign(cart)), 200);
  });
}
