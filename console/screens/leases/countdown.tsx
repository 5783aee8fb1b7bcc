import "./leases.css";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatDuration } from "../../core/format.ts";

type Props = {
  readonly ttlMs: number;
  readonly leftMs: number;
  /**
   * When `leftMs` was received, by `performance.now()`. The browser's date may differ from the
   * server's.
   */
  readonly receivedMs: number;
};

/** The time until a lease expires unless it is renewed. */
export function Countdown({ ttlMs, leftMs, receivedMs }: Props): JSX.Element {
  const [, setTicks] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTicks((ticks) => ticks + 1), 1_000);
    return () => clearInterval(timer);
  }, []);
  const nowLeftMs = Math.max(0, leftMs - (performance.now() - receivedMs));
  return (
    <span class="countdown">
      <progress max={ttlMs} value={nowLeftMs} aria-hidden="true" />
      <span>
        {nowLeftMs < 1_000 ? "Expiring" : formatDuration(nowLeftMs)}{" "}
        <span class="muted">of {formatDuration(ttlMs).replace(/ 0 \w+$/, "")}</span>
      </span>
    </span>
  );
}
