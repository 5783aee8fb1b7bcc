/** Keeps clients out of a cluster until its founding members vote (RECONFIGURE step 0c). */
import { type Chain, founderCount, isForming } from "../../protocol/chain.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Context } from "../core/context.ts";

type Method = (...args: never[]) => Promise<unknown>;

/**
 * The same methods, which fail with notReady while the cluster is being formed, or after a loss of
 * records. The members key is changed without them.
 */
export function whileServing<Methods extends Record<string, Method>>(
  { identity, votingGuard }: Pick<Context, "identity" | "votingGuard">,
  methods: Methods,
): Methods {
  const guarded =
    (method: Method): Method =>
    (...args) => {
      const problem = isForming(identity.chain)
        ? formingProblem(identity.chain)
        : votingGuard.lossProblem();
      return problem === null
        ? method(...args)
        : Promise.reject(new EpoxyError("notReady", problem));
    };
  return Object.fromEntries(
    Object.entries(methods).map(([name, method]) => [name, guarded(method)]),
  ) as Methods;
}

export function formingProblem(chain: Chain): string {
  return `the cluster is being formed, and serves once ${founderCount(chain)} datacenters vote: \`epoxy members\` shows the progress`;
}
