/**
 * Keeps the values that an import overwrites for `epoxy rollback`, even if their own writes have
 * left the change stream.
 */
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { Context } from "../context.ts";
import { note } from "../output.ts";
import { keyNamed } from "./key-set.ts";
import type { Step } from "./plan.ts";

/**
 * A server with `omitPreviousValues` records previous values only once a watch has requested them
 * (spec/KEYS.md). Each endpoint is asked, because a rollback may use any of them.
 * A failure must not block a deployment, so it is only a warning.
 */
export async function keepOverwritten(
  { endpoints, at }: Pick<Context, "endpoints" | "at">,
  plan: readonly Step[],
): Promise<void> {
  const update = plan.find(({ action }) => action === "update");
  if (update === undefined) return;
  const ask = async (url: string): Promise<void> => {
    try {
      for await (const _gap of at(url).watch({
        key: keyNamed(update.name),
        previous: true,
        gapFirst: true,
      }))
        return;
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      note(`${url} may not keep the overwritten values for epoxy rollback: ${error.message}`);
    }
  };
  await Promise.all(endpoints.map(ask));
}
