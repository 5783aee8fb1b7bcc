/**
 * The instance to report for a proposal with an idempotency key. A retry gets the instance of the
 * first attempt.
 */
import { EpoxyError } from "../../protocol/errors.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";

/**
 * @param instance of the proposal that was just executed. It changed nothing if it is a repetition.
 * @throws EpoxyError outcomeUnknown if the store fails
 */
export async function firstInstance(
  { store }: Pick<AppDeps, "store">,
  key: string,
  instance: InstanceId,
): Promise<InstanceId> {
  try {
    // Usually this process has just written the idempotency record, and still has it cached.
    const [known] = await store.readCached("idempotency", [key]);
    if (known?.instance === instance) return instance;
    const [record] = await store.read("idempotency", [key]);
    return record?.instance ?? instance;
  } catch (cause) {
    // The request was executed, so the client must not get an error that says that nothing
    // happened.
    const message =
      "the request was executed, but its first response cannot be read from the store: retry with the same idempotency key";
    throw new EpoxyError(
      "outcomeUnknown",
      message,
      { instance: instanceName(instance) },
      { cause },
    );
  }
}
