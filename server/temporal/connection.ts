/** Connects to this datacenter's Temporal, and explains why a call to it has failed. */
import { Client, Connection, type ConnectionOptions, isGrpcServiceError } from "@temporalio/client";
import { loadClientConfigProfile, toClientOptions } from "@temporalio/envconfig";
import type { Logger } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { TemporalTls } from "../access/certificates.ts";
import type { Live } from "../access/live.ts";
import type { Secret } from "../access/secret.ts";

const ADDRESS_DEFAULT = "127.0.0.1:7233";
const NAMESPACE_DEFAULT = "default";
const CALL_MS = 5_000;
/** For every gRPC connection to Temporal. */
export const channelArgs = {
  // The default backoff grows to two minutes, which would delay changes that long after an outage.
  "grpc.initial_reconnect_backoff_ms": 500,
  "grpc.max_reconnect_backoff_ms": 2_000,
  // The worker's native connection ignores `https_proxy`, and all others must take the same route.
  "grpc.enable_http_proxy": 0,
};
/** The status codes of grpc-js, which is not a dependency of this project. */
export const GRPC = {
  /**
   * Temporal cancels a call when its deadline passes, possibly just before this side notices the
   * deadline.
   */
  cancelled: 1,
  invalidArgument: 3,
  deadlineExceeded: 4,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  unimplemented: 12,
  unavailable: 14,
} as const;

/** null: taken from Temporal's own environment variables and config file, or the default. */
export type TemporalSettings = {
  readonly cluster: string;
  readonly address: string | null;
  readonly namespace: string | null;
  readonly uiUrl?: string | null;
  readonly apiKey?: Live<Secret | null>;
  /** Replaces the files on disk, which a reload may have refused. */
  readonly tls?: Live<TemporalTls | null>;
};

/**
 * Where workers and clients connect: Epoxy's own settings come first, then Temporal's (TEMPORAL_…
 * and its config file), then the defaults.
 *
 * @throws EpoxyError badRequest when a file that Temporal's settings name cannot be read
 */
export function connectionSettings({
  address,
  namespace,
  apiKey,
  tls,
}: Pick<TemporalSettings, "address" | "namespace" | "apiKey" | "tls">) {
  const loaded = loadOwnSettings(tls?.now()?.pem ?? null);
  const { address: found, apiKey: profileKey, ...rest } = loaded.connectionOptions;
  const given = Object.fromEntries(
    Object.entries(rest).filter(([, value]) => value !== undefined),
  ) as typeof rest;
  const authorization = authorizationOf(
    () => apiKey?.now()?.reveal() ?? profileKey,
    given.metadata,
  );
  return {
    connection: {
      ...given,
      ...authorization,
      address: address ?? found ?? ADDRESS_DEFAULT,
      channelArgs,
    },
    namespace: namespace ?? loaded.namespace ?? NAMESPACE_DEFAULT,
  };
}

export const isPrintableAscii = (value: string): boolean => !/[^ -~]/.test(value);

/**
 * Each call asks `apiKey` for the current key. That function also fails the call if the key or a
 * header is not printable ASCII, because gRPC's own error would put the value in the log. It is no
 * error of the settings, since reads and writes need no Temporal.
 */
function authorizationOf(
  key: () => string | undefined,
  headers: object = {},
): { apiKey?: () => string } {
  const invalid = () =>
    Object.entries({ "API key": key() ?? "", ...headers }).find(
      ([, value]) => !isPrintableAscii(value),
    )?.[0];
  const apiKey = () => {
    const name = invalid();
    if (name !== undefined)
      throw new Error(
        `the ${name} for Temporal has a character that is not printable ASCII: copy it again`,
      );
    return key() ?? "";
  };
  return !key() && invalid() === undefined ? {} : { apiKey };
}

function loadOwnSettings(pem: TemporalTls["pem"]) {
  try {
    const profile = loadClientConfigProfile();
    if (pem === null) return toClientOptions(profile);
    const { cert, key, ca } = pem;
    const tls = {
      ...profile.tls,
      ...(cert !== null && { clientCert: { data: cert } }),
      ...(key !== null && { clientKey: { data: key.reveal() } }),
      ...(ca !== null && { serverCACert: { data: ca } }),
    };
    return toClientOptions({ ...profile, tls });
  } catch (error) {
    throw new EpoxyError(
      "badRequest",
      `Temporal's own settings (TEMPORAL_…, or its config file) cannot be read: ${whyNotRead(error)}`,
    );
  }
}

/**
 * The parser's own message quotes the lines around a syntax error, which may include the API key.
 */
function whyNotRead(error: unknown): string {
  if (!(error instanceof Error)) return "the reason is not known";
  const { line, column } = error as { line?: number; column?: number };
  if (line === undefined) return error.message;
  const file =
    process.env["TEMPORAL_CONFIG_FILE"] ?? "temporalio/temporal.toml, in your folder for settings,";
  return `${file} is not TOML at line ${line}, column ${column}`;
}

/**
 * Never throws. Reads and writes need no Temporal, so a wrong certificate for it must not stop a
 * server.
 */
function settingsOrDefaults(
  settings: TemporalSettings,
  log: Logger,
): ReturnType<typeof connectionSettings> {
  try {
    return connectionSettings(settings);
  } catch (error) {
    log.error(
      { error: String(error) },
      "members cannot be changed from here: correct Temporal's settings and restart this process",
    );
    return {
      connection: { address: settings.address ?? ADDRESS_DEFAULT, channelArgs },
      namespace: settings.namespace ?? NAMESPACE_DEFAULT,
    };
  }
}

type Interceptor = NonNullable<ConnectionOptions["interceptors"]>[number];
const withDeadline: Interceptor = (call, next) =>
  next({ ...call, deadline: Date.now() + CALL_MS }) as ReturnType<Interceptor>;

/**
 * Temporal's client keeps the context of a call, such as the header of its namespace, in async
 * storage. The first such call makes every promise of the process slower, also those of reads and
 * writes. So an interceptor sets the deadlines, and all calls share one header.
 */
class PlainConnection extends Connection {
  override withMetadata<R>(_: unknown, call: () => Promise<R>): Promise<R> {
    return call();
  }
}

export type OpenClient = {
  readonly client: Client;
  readonly address: string;
  readonly namespace: string;
  close(): Promise<void>;
};

/** Connects at the first call, and reconnects by itself. */
export function openClient(settings: TemporalSettings, log: Logger): OpenClient {
  const { connection: options, namespace } = settingsOrDefaults(settings, log);
  const metadata = { ...options.metadata, "temporal-namespace": namespace };
  const connection = PlainConnection.lazy({ ...options, metadata, interceptors: [withDeadline] });
  // A worker can still serve queries for a run that has ended. Their results are stale.
  const client = new Client({
    connection,
    namespace,
    workflow: { queryRejectCondition: "NOT_OPEN" },
  });
  return { client, address: options.address, namespace, close: () => connection.close() };
}

/**
 * Returns why the namespace cannot be used, or null if it can. GetSystemInfo would not do as a
 * probe, because Temporal serves it without authorization.
 */
export async function probeNamespace(
  connection: Connection,
  namespace: string,
  timeoutMs: number,
): Promise<string | null> {
  const describe = () => connection.workflowService.describeNamespace({ namespace });
  try {
    await connection.withDeadline(Date.now() + timeoutMs, () =>
      connection.withMetadata({ "temporal-namespace": namespace }, describe),
    );
    return null;
  } catch (error) {
    // A rate limit is no outage.
    return grpcCode(error) === GRPC.resourceExhausted
      ? null
      : describeTemporalError(error, connection.options.address);
  }
}

/** The gRPC status code of an error, or of its cause; null when it has none. */
export function grpcCode(error: unknown): number | null {
  return grpcError(error)?.code ?? null;
}

/**
 * Whether Temporal or the workflow did not respond. The outcome is then unknown: the request may
 * have been accepted, or may still be.
 */
export function isNoResponse(error: unknown): boolean {
  const code = grpcCode(error);
  return code === GRPC.cancelled || code === GRPC.deadlineExceeded || code === GRPC.unavailable;
}

function grpcError(error: unknown) {
  if (isGrpcServiceError(error)) return error;
  const cause = error instanceof Error ? error.cause : undefined;
  return isGrpcServiceError(cause) ? cause : null;
}

/** Why a call has failed, with the address of Temporal, which gRPC's own messages lack. */
export function describeTemporalError(error: unknown, address: string): string {
  if (error instanceof EpoxyError) return error.message;
  const known = grpcError(error);
  if (known?.code === GRPC.deadlineExceeded || known?.code === GRPC.cancelled)
    return `Temporal at ${address} does not respond`;
  const details = known?.details || (error instanceof Error ? error.message : String(error));
  // gRPC's timestamp would make each repetition of an error look like a new one.
  const why = details.replace(/\. Resolution note: *$/, "").replace(/ \(\d{4}-[\dT:.-]{18}Z\)/, "");
  if (known === null) return `Temporal at ${address} cannot be used: ${why}`;
  return known.code === GRPC.unavailable
    ? `Temporal at ${address} cannot be reached: ${why}`
    : `Temporal at ${address} refuses: ${why}`;
}
