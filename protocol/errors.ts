/**
 * Every error that a process may respond with. Routes, documents and tests use this table.
 * spec/ERRORS.md says what each one means.
 */
export const ERRORS = {
  badRequest: { status: 400, retryable: false },
  unauthenticated: { status: 401, retryable: false },
  forbidden: { status: 403, retryable: false },
  notFound: { status: 404, retryable: false },
  /**
   * The lease has expired, was revoked or was never granted. A PUT with such a lease gets status
   * 412.
   */
  leaseNotFound: { status: 404, retryable: false },
  unsupportedVersion: { status: 404, retryable: false },
  methodNotAllowed: { status: 405, retryable: false },
  requestTimeout: { status: 408, retryable: true },
  generationMismatch: { status: 409, retryable: false },
  idempotencyKeyReused: { status: 409, retryable: false },
  idempotencyKeyExpired: { status: 409, retryable: false },
  preconditionFailed: { status: 412, retryable: false },
  tooLarge: { status: 413, retryable: false },
  unsupportedMediaType: { status: 415, retryable: false },
  otherCluster: { status: 421, retryable: false },
  overloaded: { status: 429, retryable: true },
  internal: { status: 500, retryable: false },
  /** The request was not proposed and never will be. */
  noQuorum: { status: 503, retryable: true },
  notReady: { status: 503, retryable: true },
  reconfiguring: { status: 503, retryable: true },
  coordinatorUnreachable: { status: 503, retryable: true },
  /**
   * The request may have been executed, or may still be. A client must never treat this as a
   * failure.
   */
  outcomeUnknown: { status: 504, retryable: false },
  storageFull: { status: 507, retryable: true },
} as const satisfies Record<string, { status: number; retryable: boolean }>;
export type ErrorCode = keyof typeof ERRORS;

/**
 * The codes with which an activity refuses a step of a reconfiguration in a way that the workflow
 * handles. The histories of running workflows hold them, so a code never changes.
 */
export const stepRefusals = {
  /**
   * The coordinator or the members changed since the step was planned: the workflow reads the
   * cluster again.
   */
  notCoordinator: "notCoordinator",
  /**
   * Too few of the next voters are reachable. The same change may succeed later, or with other
   * voters.
   */
  votersAway: "votersAway",
  /**
   * The datacenter that would coordinate next cannot reach its own Temporal. Another datacenter may
   * be able to coordinate.
   */
  withoutTemporal: "withoutTemporal",
  /** The datacenter that is being added already has the data of a replica. */
  storeNotEmpty: "storeNotEmpty",
  /** The settings of the datacenter that is being added contradict its name or API address. */
  settingsDiffer: "settingsDiffer",
  /** The datacenter that is being added cannot start or stop its transfer in its own Temporal. */
  peerWithoutTemporal: "peerWithoutTemporal",
} as const;

/** The step refusals that a peer sends as the code of a reply, each with its general error. */
export const PEER_REFUSALS: ReadonlyMap<string, ErrorCode> = new Map([
  [stepRefusals.peerWithoutTemporal, "notReady"],
  [stepRefusals.storeNotEmpty, "badRequest"],
]);

/**
 * An error that a client can act on. The response body has `details` beside the code and the
 * message.
 */
export class EpoxyError extends Error {
  override readonly name = "EpoxyError";
  readonly code: ErrorCode;
  readonly details: Readonly<Record<string, unknown>>;
  constructor(
    code: ErrorCode,
    message: string,
    details: Readonly<Record<string, unknown>> = {},
    options?: ErrorOptions,
  ) {
    super(message, options);
    this.code = code;
    this.details = details;
  }
  get status(): number {
    return ERRORS[this.code].status;
  }
}

export function isStorageFull(error: unknown): boolean {
  return error instanceof EpoxyError && error.code === "storageFull";
}

/** A message or record that does not match its schema. Decoders throw no other error. */
export class MalformedError extends Error {
  override readonly name = "MalformedError";
}

/**
 * The store has the chain of a cluster whose format this build does not know. Everything that reads
 * the chain fails with it.
 */
export class NewerFormat extends MalformedError {}
