/** The schemas of multiplexed requests. */
import { Type } from "typebox";
import { fixedLimits } from "../../../protocol/limits.ts";
import { closed, described, oneOfTexts, open } from "./primitives.ts";

const Request = closed("MultiplexedRequest", {
  method: oneOfTexts(["GET", "PUT", "DELETE", "POST"]),
  path: Type.String({
    description:
      "`/v1/kv/KEY`, `/v1/proposals` or `/v1/reads`, as for a request that is sent alone.",
  }),
  headers: Type.Optional(
    Type.Record(Type.String(), Type.String(), { description: "Those of the request itself." }),
  ),
  body: Type.Optional(
    Type.Unknown({
      description:
        "The JSON of a `POST`; for a `PUT` the value, in the same form as in other JSON.",
    }),
  ),
});
export const MultiplexedBody = closed("MultiplexedRequests", {
  requests: Type.Array(Request, { minItems: 1, maxItems: fixedLimits.multiplexedMax }),
});
const Line = open("MultiplexedLine", {
  request: Type.Integer({ minimum: 0, description: "The place of the request in the list." }),
  status: Type.Optional(Type.Integer()),
  retryAfter: Type.Optional(Type.Integer({ description: "As the header Retry-After: seconds." })),
  body: Type.Optional(Type.Unknown({ description: "The JSON of the response." })),
  alone: Type.Optional(Type.Boolean({ description: "Resend this request on its own." })),
});
export const MultiplexedResponse = described("One line for each request", {
  "application/x-ndjson": Line,
});
