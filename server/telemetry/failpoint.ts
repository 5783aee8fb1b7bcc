import { channel } from "node:diagnostics_channel";
import type { Failpoint } from "../../proposals/ports.ts";

const failpoints = channel("epoxy:failpoint");

/**
 * Defined only if a module that Node preloaded has subscribed, as the fault campaigns do. No
 * setting or request can enable it.
 */
export const failpoint: Failpoint | undefined = failpoints.hasSubscribers
  ? (name) => failpoints.publish(name)
  : undefined;
