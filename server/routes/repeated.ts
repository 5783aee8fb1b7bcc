/** The instance to report for a proposal with an idempotency key. A retry gets the instance of the first attempt. */
import type { InstanceId } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";

/** @param instance of the proposal that was just executed. It changed nothing if it is a repetition. */
export async function firstInstance({ store }: Pick<AppDeps, "store">, key: string, instance: InstanceId): Promise<InstanceId> {
  try {
    // Usually this process has just written the idempotency record, and still has it cached.
    const [known] = await store.readCached("row", [key]);
    if (known?.instance === instance) return instance;
    const [record] = await store.read("row", [key]);
    return record?.instance ?? instance;
  } catch {
    // The results are known, so a store failure here must not turn the response into an error.
    return instance;
  }
}
