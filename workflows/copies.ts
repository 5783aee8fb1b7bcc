/** Temporal's UI can start a second run with the input of another one (RECONFIGURE 1c). */
import { ApplicationFailure, patched, workflowInfo } from "@temporalio/workflow";

/**
 * Fails a run that neither a server nor the previous run has started. Under another id it would
 * work beside the real one, and with an old input it would repeat old requests.
 */
export function refuseCopy(workflowId: string, hasOldInput: boolean): void {
  if ((workflowInfo().workflowId !== workflowId || hasOldInput) && patched("refuse-copies"))
    throw ApplicationFailure.nonRetryable(
      `this copy has changed nothing: Epoxy's servers start the workflow ${workflowId} by themselves`,
      "copied",
    );
}
