import { startTcpRelay } from "../support/tcp-relay.ts";

/**
 * A proxy to Redis that can drop connections. With `swallow`, requests go through and replies do
 * not. With `refuses`, new connections are closed.
 */
export type Wire = {
  readonly url: string;
  swallow: boolean;
  refuses: boolean;
  readonly requests: () => number;
  cut(): void;
  close(): Promise<void>;
};

export async function startWire(port: number): Promise<Wire> {
  let requests = 0;
  const relay = await startTcpRelay(() => (wire.refuses ? null : port), {
    onRequest: () => void requests++,
    onResponse: () => !wire.swallow,
  });
  const wire: Wire = {
    url: `redis://${relay.address}`,
    swallow: false,
    refuses: false,
    requests: () => requests,
    cut: relay.cut,
    close: relay.stop,
  };
  return wire;
}
