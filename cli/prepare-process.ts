/**
 * Replaces defaults of Node.js for every command and server. It must be imported first, because
 * another module may use a standard stream as it loads.
 */
import net from "node:net";
import { reopenPipe } from "../server/telemetry/pipes.ts";

/**
 * How long each address of a host is tried before the next one. After Node's 250 ms, a caller
 * without IPv6 would abandon the only working address of a distant dual-stack host.
 */
const ADDRESS_ATTEMPT_MS = 1_000;

net.setDefaultAutoSelectFamilyAttemptTimeout(
  Math.max(ADDRESS_ATTEMPT_MS, net.getDefaultAutoSelectFamilyAttemptTimeout()),
);

// Node's own streams would set O_NONBLOCK on the shared pipe.
for (const [name, shared] of [
  ["stdout", 1],
  ["stderr", 2],
] as const) {
  const fd = reopenPipe(shared);
  if (fd === null) continue;
  const value = Object.assign(new net.Socket({ fd, readable: false }), { fd });
  Object.defineProperty(process, name, { value });
}
