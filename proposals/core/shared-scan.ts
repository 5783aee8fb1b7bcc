/**
 * Runs one scan at a time. Callers that arrive meanwhile share the next one, so each gets a scan that began after its call, and a slow store
 * gets no more scans than it can serve.
 */
export function shareScans<T>(scan: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | null = null;
  let next: Promise<T> | null = null;
  const begin = (): Promise<T> => {
    next = null;
    running = scan().finally(() => {
      running = null;
    });
    return running;
  };
  return () => {
    if (running !== null) next ??= running.then(begin, begin);
    return next ?? begin();
  };
}
