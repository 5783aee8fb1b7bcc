/** A target for each parser of files. Each gets its format with grown fields, and as grown text. */
import { setImmediate } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { EntryDecoder } from "../../../../admin/formats/entries.ts";
import { jsonValuesOf } from "../../../../admin/formats/json-values.ts";
import { desiredOf } from "../../../../cli/commands/members.ts";
import { parseObject, parseTxn } from "../../../../cli/commands/txn.ts";
import { uncompressed } from "../../../../lib/input/uncompressed.ts";
import { fixedLimits } from "../../../../protocol/limits.ts";
import { parseJwks } from "../../../../server/access/jwks.ts";
import { certificatesIn, markerProblem, pemText } from "../../../../server/access/pem.ts";
import { checkBackup } from "../../../../server/backup/read.ts";
import { CONFIG_FILE_FIELDS, readConfigFile } from "../../../../server/settings/config-file.ts";
import { readSecrets } from "../../../../server/settings/saved-secrets.ts";
import { createSecretVariables } from "../../../../server/settings/secret-variables.ts";
import { parseMatrix } from "../../../../sim/lab/matrix.ts";
import type { Target } from "./search.ts";
import { toJson } from "./shapes.ts";

/** As Node reads a file. */
const CHUNK_BYTES = 64 * 1024;
/** Most files have no limit of their own. */
const FILE_BYTES_MAX = 8 * 2 ** 20;

async function* chunksOf(file: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.length; at += CHUNK_BYTES)
    yield await setImmediate(file.subarray(at, at + CHUNK_BYTES));
}

async function readImport(file: Buffer): Promise<void> {
  const decoder = new EntryDecoder({ limits: fixedLimits });
  for await (const values of jsonValuesOf(uncompressed(chunksOf(file))))
    for (const value of values) decoder.decode(value);
}

function readConfig(file: Buffer): void {
  const problems: string[] = [];
  readConfigFile("file", () => file, problems);
  if (problems.length > 0) throw new Error(problems.join("\n"));
}

function readSecretFile(variable: string, file: Buffer): void {
  const problems: string[] = [];
  const environment = { [variable]: "file" };
  const readFile = () => file;
  readSecrets(
    {
      environment,
      file: {},
      readFile,
      secrets: createSecretVariables(environment, readFile, problems),
    },
    { problems, warnings: [] },
  );
  if (problems.length > 0) throw new Error(problems.join("\n"));
}

function readCertificates(file: Buffer): void {
  const text = pemText(file, "certificates");
  markerProblem(text);
  certificatesIn(text);
}

/** @param files each is text, or a list with the JSON of each line */
function targetOf(
  name: string,
  parse: (file: Buffer) => unknown,
  files: readonly (string | unknown[])[],
  pack = (file: Buffer) => file,
): Target {
  return {
    name: `file ${name}`,
    seeds: files,
    encodingOf: (path) => (path.length === 0 ? "text" : "json"),
    async prepare(input) {
      const text = Buffer.from(
        typeof input === "string"
          ? input
          : (input as unknown[]).map((line) => `${toJson(line)}\n`).join(""),
      );
      if (text.length > FILE_BYTES_MAX) return null;
      const file = pack(text);
      const run = async () => {
        try {
          await parse(file);
          return { outputBytes: 0, kind: "served" } as const;
        } catch (error) {
          const isBug = error instanceof TypeError || error instanceof RangeError;
          return {
            outputBytes: String(error).length,
            kind: isBug ? "crashed" : "refused",
          } as const;
        }
      };
      return { inputBytes: text.length, run };
    },
  };
}

export function fileTargets(): Target[] {
  const lease = "0".repeat(32);
  const head = {
    epoxyBackup: 3,
    cluster: "a",
    clusterId: lease,
    replica: 1,
    epoch: 1,
    takenAt: "2026",
    tokenBase: 1,
  };
  const entry = { key: "a", value: { base64: "MQ==" }, version: 1 };
  const member = { name: "a", peerUrl: "http://a.test", apiUrl: "http://a.test" };
  const tokens = [{ scope: "read", prefix: "a", file: "a" }];
  const identity = { issuer: "a", audience: "a", subject: "a", jwksUrl: "https://a.test" };
  const secrets = [`${"a".repeat(64)}\n#`];
  return [
    targetOf("import of Epoxy", readImport, ['{"key":"', [{ ...entry, lease }]]),
    targetOf("import of Consul", readImport, [
      "[",
      [[{ key: "a", flags: 0, value: "MQ==", namespace: "a" }]],
    ]),
    targetOf("import of etcd", readImport, [
      [{ header: { revision: 1 }, kvs: [{ key: "YQ==", value: "MQ==", lease: "1" }], count: 1 }],
    ]),
    targetOf("import with gzip", readImport, ['{"key":"'], (file) => gzipSync(file, { level: 1 })),
    targetOf("backup", (file) => checkBackup({ name: "file", read: () => chunksOf(file) }), [
      `${toJson(head)}\n`,
      [head, { end: { entries: 0, keys: 0, sha256: "" } }],
      [head, { ...entry, lease: { id: lease, ttlMs: 1 } }],
    ]),
    targetOf("config", readConfig, [
      '{"name":',
      [{ [CONFIG_FILE_FIELDS[0] as string]: "a", replicas: [member], tokens }],
      [{ tokens: [{ scope: "read", ...identity }] }],
    ]),
    targetOf("JWKS", parseJwks, [
      '{"keys":',
      [{ keys: [{ kty: "RSA", kid: "a", n: "w".repeat(344), e: "AQAB", key_ops: ["verify"] }] }],
    ]),
    targetOf("tokens", (file) => readSecretFile("EPOXY_ADMIN_TOKEN_FILE", file), secrets),
    targetOf("peer secrets", (file) => readSecretFile("EPOXY_PEER_SECRET_FILE", file), secrets),
    targetOf("txn", (file) => parseTxn(parseObject("file", file)), [
      '{"commands":',
      [
        {
          checks: [{ key: "a", expectOneOf: ["1"] }],
          commands: [{ kind: "set", key: "a", value: "1" }],
        },
      ],
    ]),
    targetOf("members set", (file) => desiredOf(parseObject("file", file)), [
      "[",
      [[member]],
      [{ clusterId: lease, replicas: [member], reconfiguration: { generation: 1 } }],
    ]),
    targetOf("region matrix", (file) => parseMatrix(file.toString()), [
      [{ "a-b": 1, c: { d: 1 } }],
    ]),
    targetOf("certificates", readCertificates, ["-----BEGIN CERTIFICATE-----\n"]),
  ];
}
