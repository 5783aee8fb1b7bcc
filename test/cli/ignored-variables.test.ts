/** A variable that would be ignored, or would override a file by accident, stops a process. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { followToken } from "../../cli/client-credentials.ts";
import { reloadSettings, settingsOf } from "../../cli/commands/config.ts";
import { io, withIo } from "../../cli/io.ts";
import { configFolder } from "../support/certificates.ts";
import { freeUrl, runCli } from "./api-stub.ts";

const [first, second] = ["a", "b"].map((letter) => `canary-${letter.repeat(32)}`);
const check = (env: Record<string, string>, ...flags: string[]) =>
  runCli(["config", "check", "--json", ...flags], { env });
const fileWith = (t: TestContext, text: string) =>
  join(configFolder(t, {}, { text }).folder, "text");
const within = <T>(env: object, act: () => T) => withIo({ ...io(), env }, act);

describe("an unknown variable", () => {
  for (const name of [
    "EPOXY_ADMIN_TOKENFILE",
    "EPOXY_PEER_SECRETS",
    "EPOXY_REDIS_PASSWORD",
    "EPOXY_API_TLS_CA_FILE",
    "EPOXY_AUDITLOG",
    "epoxy_admin_token",
  ])
    test(`${name} is an error`, async () => {
      const { code, stderr } = await check({ [name]: first });
      assert.equal(code, 2);
      assert.match(stderr, new RegExp(`nothing reads the variable ${name}\\b.*correct its name`));
    });

  test("that protects nothing is only a warning, so that a rollback starts", async () => {
    const { code, stderr } = await check({ EPOXY_OF_A_LATER_RELEASE: "1" });
    assert.deepEqual(
      [code, stderr],
      [0, "epoxy: nothing reads the variable EPOXY_OF_A_LATER_RELEASE\n"],
    );
  });

  test("of a Kubernetes Service is no error", async () =>
    assert.equal((await check({ EPOXY_TLS_SERVICE_HOST: "10.0.0.1" })).stderr, ""));

  // Each has a second mistake, so that it ends even if it ignores the variable.
  for (const words of [
    "server --name ?",
    "worker --name ?",
    "consul-gateway --listen ?",
    "get key --timeout ?",
    "restore - --store ?",
    "secrets generate --out /dev/null ?",
  ])
    test(`stops epoxy ${words.split(" ")[0]}`, async () => {
      const { code, stderr } = await runCli(words.split(" "), {
        env: { EPOXY_AUDITLOG: "stdout" },
      });
      assert.equal(code, 2);
      assert.match(stderr, /EPOXY_AUDITLOG; did you mean EPOXY_AUDIT_LOG\? .*correct its name/);
    });
});

describe("a secret's variable beside its file", () => {
  for (const name of ["EPOXY_ADMIN_TOKEN", "EPOXY_PEER_SECRET", "EPOXY_STORE_PASSWORD"]) {
    test(`${name} is refused if it differs`, async (t) => {
      const { code, stderr } = await check({
        [name]: first,
        [`${name}_FILE`]: fileWith(t, second),
      });
      assert.equal(code, 2);
      assert.match(stderr, new RegExp(`${name} differs from ${name}_FILE .*: unset one of them`));
      assert.doesNotMatch(stderr, /canary/);
    });

    test(`${name} yields to an equal file`, async (t) => {
      const env = { [name]: first, [`${name}_FILE`]: fileWith(t, `${first}\n`) };
      const { stdout, stderr } = await check(env);
      assert.deepEqual([Object.values(JSON.parse(stdout).sources), stderr], [[`${name}_FILE`], ""]);
    });
  }

  test("is refused if the file is missing", async () =>
    assert.equal(
      (await check({ EPOXY_READ_TOKEN: first, EPOXY_READ_TOKEN_FILE: "./no" })).code,
      2,
    ));

  test("does not keep a reload from applying the rotated file", (t) => {
    const file = fileWith(t, first);
    const env = {
      EPOXY_ADMIN_TOKEN: first,
      EPOXY_ADMIN_TOKEN_FILE: file,
      EPOXY_PEER_SECRET: first,
      EPOXY_PEER_SECRET_FILE: file,
    };
    writeFileSync(file, second);
    const { tokens, peerSecrets } = within(env, () => reloadSettings({}));
    assert.deepEqual([tokens[0].token.reveal(), peerSecrets[0].reveal()], [second, second]);
  });

  test("is the only kind of variable that a reload leaves out", () => {
    const env = { EPOXY_NAME: "paris", EPOXY_NAME_FILE: "/run/name" };
    assert.equal(within(env, () => reloadSettings({})).name, "paris");
  });

  test("stops a command if it differs", async (t) => {
    const env = { EPOXY_TOKEN: first, EPOXY_TOKEN_FILE: fileWith(t, second) };
    const { code, stderr } = await runCli(["get", "key", "--api", await freeUrl()], { env });
    assert.equal(code, 2);
    assert.match(stderr, /EPOXY_TOKEN differs from EPOXY_TOKEN_FILE/);
  });

  test("does not keep a running command from sending the rotated token", (t) => {
    const file = fileWith(t, first);
    const token = within({ EPOXY_TOKEN: first, EPOXY_TOKEN_FILE: file }, () => followToken({}));
    writeFileSync(file, second);
    assert.equal(token(), second);
  });
});

test("a token's variable takes the text of a token file, as the chart passes metrics-token", () => {
  const env = { EPOXY_METRICS_TOKEN: `# rotated\n${first} name=old\n${second}\n` };
  assert.deepEqual(
    within(env, () => settingsOf({})).tokens.map(({ token, name }) => [token.reveal(), name]),
    [
      [first, "old"],
      [second, undefined],
    ],
  );
});

describe("another program's variable", () => {
  for (const [name, field, ours, theirs] of [
    ["REDIS_URL", "redis", "redis://127.0.0.1:1", "redis://:canary@127.0.0.1:2"],
    ["TEMPORAL_ADDRESS", "temporal", "127.0.0.1:1", "127.0.0.1:2"],
    ["TEMPORAL_NAMESPACE", "temporalNamespace", "ours", "theirs"],
  ]) {
    const config = (t: TestContext) => ["--config", fileWith(t, JSON.stringify({ [field]: ours }))];
    const conflict = new RegExp(`${name} differs from ${field} of the config file`);
    test(`${name} is refused if it differs from the config file`, async (t) => {
      const { code, stderr } = await check({ [name]: theirs }, ...config(t));
      assert.equal(code, 2);
      assert.match(stderr, conflict);
      assert.doesNotMatch(stderr, /canary/);
    });

    test(`epoxy doctor reports that ${name} differs`, async (t) => {
      const args = ["doctor", "--api", await freeUrl(), ...config(t)];
      assert.match((await runCli(args, { env: { [name]: theirs } })).stdout, conflict);
    });

    test(`${name} may equal the config file`, async (t) =>
      assert.equal((await check({ [name]: ours }, ...config(t))).stderr, ""));
  }
});
