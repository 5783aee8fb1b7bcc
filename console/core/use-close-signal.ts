import { useEffect, useMemo } from "preact/hooks";

/** Aborts when the dialog closes, so that no long operation continues unseen. */
export function useCloseSignal(): AbortSignal {
  const controller = useMemo(() => new AbortController(), []);
  useEffect(() => () => controller.abort(), [controller]);
  return controller.signal;
}
