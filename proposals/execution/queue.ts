import type { InstanceId } from "../../protocol/types.ts";

type Execute = (ids: readonly InstanceId[]) => Promise<void>;

/**
 * Runs one `execute` at a time. Instances that are queued meanwhile share the next run, which the
 * first caller drives and waits for.
 */
export function createExecutionQueue(execute: Execute): Execute {
  const queued = new Set<InstanceId>();
  let isRunning = false;
  return async (ids) => {
    for (const id of ids) queued.add(id);
    if (isRunning) return;
    isRunning = true;
    try {
      while (queued.size > 0) {
        const next = [...queued];
        queued.clear();
        await execute(next);
      }
    } finally {
      isRunning = false;
    }
  };
}
