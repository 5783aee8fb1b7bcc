/**
 * Single-flight: runs one `run` at a time. Callers that arrive meanwhile share the next run, so no
 * result is older than its call, and a slow store or peer gets no more requests than it can serve.
 */
export function singleFlight<T>(run: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | null = null;
  let next: Promise<T> | null = null;
  const begin = (): Promise<T> => {
    next = null;
    running = run().finally(() => {
      running = null;
    });
    return running;
  };
  return () => {
    if (running !== null) next ??= running.then(begin, begin);
    return next ?? begin();
  };
}
