import { standardError } from "../../server/telemetry/standard-error.ts";
import { exit, stackOf } from "../exit.ts";

/**
 * Runs a server or worker, and then ends the process. Without that, open connections would keep a
 * failed server alive, and a server that only half works is worse than none.
 */
export async function endOnFailure(run: () => Promise<void>): Promise<void> {
  try {
    await run();
    process.exit(exit.done);
  } catch (error) {
    const expected = error instanceof Error && "code" in error && error.name === "EpoxyError";
    const text = expected ? error.message : stackOf(error);
    standardError().write(`epoxy: ${text}\n`);
    process.exit(exit.error);
  }
}
