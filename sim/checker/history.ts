/**
 * The requests and responses that clients recorded. Commands and results have the shapes of the
 * public API.
 */

/** null is an absent key. The recorder must map binary values to distinct strings. */
export type Value = string | null;
/** One clock for all clients. Either numbers or bigints throughout one history. */
export type Nanoseconds = bigint | number;

export type Expectation =
  | { readonly expectOneOf: readonly Value[] }
  | { readonly expectVersion: number }
  | { readonly expectNoneOf: readonly Value[] };
export type Delta = bigint | number | string;
export type SimpleCommand =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "set"; readonly key: string; readonly value: Value }
  | { readonly kind: "delete"; readonly key: string }
  | ({ readonly kind: "checkAndSet"; readonly key: string; readonly newValue: Value } & Expectation)
  /** `within`: the lowest and highest allowed sum. If it is set, the result has the sum. */
  | {
      readonly kind: "add";
      readonly key: string;
      readonly delta: Delta;
      readonly within?: readonly [Delta, Delta];
    };
export type Check = { readonly key: string } & Expectation;
export type TxnCommand = {
  readonly kind: "txn";
  readonly checks?: readonly Check[];
  readonly commands: readonly SimpleCommand[];
};
export type Command = SimpleCommand | TxnCommand;

/**
 * The API's response. Omitted fields are not checked. With status ok these are required: `value` of
 * a get, `ok` of checkAndSet, add and txn, and `results` of a proposal.
 */
export type Result = {
  readonly ok?: boolean;
  readonly value?: Value;
  /**
   * The version after a write, or the one that a get or a failed condition saw. Compared only with
   * CheckOptions.versions.
   */
  readonly version?: number;
  readonly error?: string;
  /** The value that a failed checkAndSet or txn check found. */
  readonly current?: Value;
  /** Of a txn: index of the check that failed. */
  readonly failed?: number;
  readonly results?: readonly Result[];
  /** The state before a set or delete, for stores that report it. */
  readonly existed?: boolean;
  readonly previous?: Value;
};

type Call =
  | { readonly op: "get"; readonly key: string; readonly args?: object }
  | { readonly op: "getLocal" | "getOptimistic"; readonly key: string; readonly args?: object }
  | { readonly op: "set"; readonly key: string; readonly args: { readonly value: Value } }
  | { readonly op: "delete"; readonly key: string; readonly args?: object }
  | {
      readonly op: "checkAndSet";
      readonly key: string;
      readonly args: Expectation & { readonly newValue: Value };
    }
  | { readonly op: "add"; readonly key: string; readonly args: { readonly delta: Delta } }
  /** All or nothing over several keys. */
  | {
      readonly op: "txn";
      readonly args: {
        readonly checks?: readonly Check[];
        readonly commands: readonly SimpleCommand[];
      };
    }
  /** Several commands ordered together at one point, each with its own result. */
  | { readonly op: "proposal"; readonly args: { readonly commands: readonly Command[] } };

/**
 * ok: a response arrived, even if it reports a failed condition. happened: no response arrived, but
 * the operation is known to have taken effect by its end time. fail: guaranteed not to have taken
 * effect, so reading its value is a violation. info: the outcome is unknown; it may take effect at
 * any time after its call, or never.
 * Write a different value in each attempt, retries included: equal values make the check slower and
 * weaker.
 */
export type Status = "ok" | "happened" | "fail" | "info";

export type Operation = Call & {
  readonly client: string | number;
  readonly result?: Result | null;
  readonly status: Status;
  readonly startNs: Nanoseconds;
  /** Required if the status is ok or happened, and ignored otherwise. */
  readonly endNs?: Nanoseconds | null;
  /**
   * A search hint: its position in a likely order, lowest first. It affects the checker's speed,
   * never its verdict.
   */
  readonly likely?: number;
};

/**
 * The history is malformed: for example, a response has no result, or an operation ends before it
 * starts.
 */
export class HistoryError extends Error {
  override readonly name = "HistoryError";
}

/**
 * A weak read may be stale, so only a value that nobody can have written yet is a violation. An
 * optimistic read that finds no value is linearizable (PROPOSAL 61a).
 */
export function isWeak({ op, result }: Operation): boolean {
  return op === "getLocal" || (op === "getOptimistic" && result?.value !== null);
}

/** The commands of the equivalent proposal. */
export function commandsOf(operation: Operation): readonly Command[] {
  switch (operation.op) {
    case "get":
    case "getLocal":
    case "getOptimistic":
      return [{ kind: "get", key: operation.key }];
    case "delete":
      return [{ kind: "delete", key: operation.key }];
    case "set":
      return [{ kind: "set", key: operation.key, value: operation.args.value }];
    case "add":
      return [{ kind: "add", key: operation.key, delta: operation.args.delta }];
    case "checkAndSet":
      return [{ ...operation.args, kind: "checkAndSet", key: operation.key }];
    case "txn":
      return [{ ...operation.args, kind: "txn" }];
    case "proposal":
      return operation.args.commands;
    default:
      throw new HistoryError(`unknown op ${JSON.stringify((operation as { op: unknown }).op)}`);
  }
}
