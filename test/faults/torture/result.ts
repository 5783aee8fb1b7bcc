import type { Operation } from "../../../sim/checker/history.ts";
import type { Span } from "./case.ts";
import type { Figures } from "./figures.ts";

/** What the campaign knows of one run. */
export type Result = Figures & {
  readonly suite: string;
  readonly case: string;
  readonly what: string;
  readonly datacenters: number;
  readonly seed: string;
  readonly params: Readonly<Record<string, number>>;
  readonly spans: readonly Span[];
  readonly counts: Readonly<Record<string, number>>;
  /** From the end of the faults until all said that they serve. null: they did not. */
  readonly healMs: number | null;
  readonly violations: readonly string[];
  /** Acknowledged writes that are gone. */
  readonly lost: number;
  /** It lost writes on purpose, to show that the campaign sees it. */
  readonly isSelfCheck: boolean;
  /** By kill -9. */
  readonly killed: Readonly<Record<"server" | "redis" | "worker", number>>;
  readonly crashes: number;
  readonly verdict: "ok" | "violation" | "unknown";
  readonly checkMs: number;
  readonly operations: readonly Operation[];
};
