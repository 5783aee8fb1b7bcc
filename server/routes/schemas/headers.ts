/**
 * The request headers that the routes read. These schemas only document them:
 * http/request-headers.ts validates them.
 */
import { Type } from "typebox";
import { fixedLimits } from "../../../protocol/limits.ts";
import { LeaseId } from "./primitives.ts";

const cluster = {
  "Epoxy-Cluster": Type.Optional(
    Type.String({
      description:
        "The id of the cluster that the request is for, from an earlier response. Another cluster refuses the request.",
    }),
  ),
};
const timeout = {
  "Epoxy-Timeout-Ms": Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: fixedLimits.timeoutMaxMs,
      description: `Milliseconds to wait; ${fixedLimits.timeoutDefaultMs} unless given.`,
    }),
  ),
  ...cluster,
};
const proposal = {
  ...timeout,
  "Idempotency-Key": Type.Optional(
    Type.String({
      maxLength: fixedLimits.idempotencyKeyBytesMax,
      description: `A retry within ${fixedLimits.idempotencyHours} hours, at any datacenter, gets the response of the first request.`,
    }),
  ),
};
export const ClusterHeaders = Type.Object(cluster);
export const TimeoutHeaders = Type.Object(timeout);
export const ProposalHeaders = Type.Object(proposal);
export const WatchHeaders = Type.Object({
  ...cluster,
  "Last-Event-ID": Type.Optional(
    Type.String({
      description: "Resumes after the event with this id. It takes precedence over `after`.",
    }),
  ),
});
export const ReadHeaders = Type.Object({
  ...timeout,
  // Some generators send no Accept header of their own, and would then decode the bytes of a value
  // as JSON.
  Accept: Type.Optional(
    Type.String({
      default: "application/json",
      description:
        "Generated clients send the default, and get JSON. A request without this header gets the bytes of the value.",
    }),
  ),
  "If-None-Match": Type.Optional(
    Type.String({ description: "304 without a body if the key still has one of these versions." }),
  ),
});
export const WriteHeaders = Type.Object({
  ...proposal,
  "If-Match": Type.Optional(
    Type.String({
      description:
        'Only if the key has one of these versions: "VERSION", in quotes, as ETag has it. *: only if it exists.',
    }),
  ),
  "If-None-Match": Type.Optional(
    Type.String({
      description: "*: only if the key is absent. Versions: only if it has none of them.",
    }),
  ),
});
export const PutHeaders = Type.Object({
  ...WriteHeaders.properties,
  "Epoxy-Lease": Type.Optional(LeaseId),
});
