/**
 * The token and the certificates of a command that talks to a cluster, from its flags and the
 * environment.
 */
import type { ClientOptions, Credential } from "../epoxy-client/src/client.ts";
import { whyUnreadable } from "../lib/input/unreadable.ts";
import { certificatesIn, keyFor, pemText } from "../server/access/pem.ts";
import { readSettingsFile } from "../server/settings/read-file.ts";
import { lacksToken, parseTokenLine, secretLinesOf } from "../server/settings/secret-lines.ts";
import {
  createSecretVariables,
  withoutCopiedSecrets,
} from "../server/settings/secret-variables.ts";
import { variable } from "../server/settings/sources.ts";
import { UsageError } from "./exit.ts";
import { type Io, io, withIo } from "./io.ts";

export type CredentialOptions = {
  readonly tokenFile?: string;
  /** Sent if no flag or variable gives a token. */
  readonly fallbackToken?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
};
/** PEM. The key is decrypted. */
export type ClientTls = { readonly ca?: string; readonly cert?: string; readonly key?: string };

/**
 * The same credentials as functions that read their files again, so that a long-running command
 * survives a rotation.
 *
 * @throws UsageError
 */
export function followCredentials(
  options: CredentialOptions,
): Pick<ClientOptions<Credential>, "token" | keyof ClientTls> {
  const token = followToken(options);
  const tls = follow(() => tlsOf(options));
  const names = Object.keys(tls()) as (keyof ClientTls)[];
  return {
    token: token() === null ? null : () => token() ?? "",
    ...Object.fromEntries(names.map((name) => [name, () => tls()[name] ?? ""])),
  };
}

/** @throws UsageError */
export function followToken(options: CredentialOptions): () => string | null {
  return follow(() => tokenOf(options));
}

/**
 * Only the first read may fail. Later the last valid content stays, because a file may be missing
 * or empty while it is replaced.
 */
function follow<T>(read: () => T): () => T {
  let last = read();
  // A copy of `process` would open its standard input.
  const own: Io = Object.create(io(), { env: { value: withoutCopiedSecrets(io().env) } });
  return () => {
    try {
      last = withIo(own, read) || last;
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
    }
    return last;
  };
}

/** A file may be a server's, with several tokens. The first one is sent. @throws UsageError */
export function tokenOf({ tokenFile, fallbackToken }: CredentialOptions): string | null {
  const given = givenToken(tokenFile);
  return given || (fallbackToken ?? given);
}

function givenToken(tokenFile: string | undefined): string | null {
  const { env } = io();
  if (tokenFile === undefined && variable(env, "EPOXY_TOKEN_FILE") === null)
    return env["EPOXY_TOKEN"] === undefined
      ? null
      : parseTokenLine(env["EPOXY_TOKEN"]).token.trim();
  if (tokenFile === undefined) return firstToken(secretsOf("EPOXY_TOKEN", "all"));
  try {
    return firstToken(secretLinesOf(readSettingsFile(tokenFile)));
  } catch (error) {
    throw new UsageError(`the token file ${tokenFile} cannot be read: ${whyUnreadable(error)}`);
  }
}

function firstToken(lines: readonly string[]): string {
  return parseTokenLine(lines.find((line) => !lacksToken(line)) ?? "").token.trim();
}

/**
 * The secret in the variable `name`, or in the file that `name` with `_FILE` points to.
 * @throws UsageError
 */
export function secretOf(name: string): string | null {
  return secretsOf(name, "one")[0] ?? null;
}

function secretsOf(name: string, lines: "one" | "all"): string[] {
  const problems: string[] = [];
  const given = [
    createSecretVariables(io().env, readSettingsFile, problems)[lines](name) ?? [],
  ].flat();
  if (problems.length > 0) throw new UsageError(problems.join("; "));
  return given.map(({ value }) => value);
}

/** @throws UsageError that names the flag or variable, and what is wrong with its file */
export function tlsOf({ caFile, certFile, keyFile }: CredentialOptions): ClientTls {
  const ca = fileOf("ca", caFile);
  const cert = fileOf("cert", certFile);
  const key = fileOf("key", keyFile);
  const trusted = ca === null ? {} : { ca: readPem(ca, "certificates", certificatesIn).text };
  if (cert === null && key === null) return trusted;
  if (cert === null || key === null)
    throw new UsageError(
      "a client certificate needs both --cert-file and --key-file (or EPOXY_CERT_FILE and EPOXY_KEY_FILE)",
    );
  const chain = readPem(cert, "certificates", certificatesIn);
  const passphrase = { variable: "EPOXY_KEY_PASSPHRASE", value: secretOf("EPOXY_KEY_PASSPHRASE") };
  const { parsed } = readPem(key, "key", (text) =>
    keyFor(chain.parsed, text, cert.name, passphrase),
  );
  return { ...trusted, cert: chain.text, key: parsed.reveal() };
}

/** `name` is how messages refer to it. */
export type NamedFile = { readonly name: string; readonly path: string };

function fileOf(kind: "ca" | "cert" | "key", flag: string | undefined): NamedFile | null {
  const name = `EPOXY_${kind.toUpperCase()}_FILE`;
  const path = flag ?? variable(io().env, name);
  return path ? { name: `${flag === undefined ? name : `--${kind}-file`} ${path}`, path } : null;
}

/** @throws UsageError */
export function readPem<T>(
  { name, path }: NamedFile,
  content: "certificates" | "key",
  parse: (text: string) => T,
) {
  try {
    const text = pemText(readSettingsFile(path), content);
    return { text, parsed: parse(text) };
  } catch (error) {
    throw new UsageError(
      `${name}: ${"syscall" in (error as Error) ? whyUnreadable(error) : (error as Error).message}`,
    );
  }
}
