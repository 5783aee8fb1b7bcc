/** The state of something that the user starts, such as saving a value. */
import { useRef, useState } from "preact/hooks";
import { OutcomeUnknown } from "../../epoxy-client/src/core/errors.ts";

export type Action = {
  readonly isBusy: boolean;
  /** Why the last run failed; null if it succeeded. */
  readonly error: unknown;
  /** Whether an earlier run had an unknown outcome, and so may have done the work. */
  readonly isRetry: boolean;
  /** Does nothing while another run is in flight, so a double click sends one request. */
  run(work: () => Promise<unknown>): void;
};

export function useAction(): Action {
  const [state, setState] = useState<Pick<Action, "isBusy" | "error">>({
    isBusy: false,
    error: null,
  });
  const isInFlight = useRef(false);
  const isRetry = useRef(false);
  const finish = (error: unknown): void => {
    isRetry.current ||= error instanceof OutcomeUnknown;
    isInFlight.current = false;
    setState({ isBusy: false, error });
  };
  return {
    ...state,
    isRetry: isRetry.current,
    run(work) {
      if (isInFlight.current) return;
      isInFlight.current = true;
      setState({ isBusy: true, error: null });
      work().then(() => finish(null), finish);
    },
  };
}
