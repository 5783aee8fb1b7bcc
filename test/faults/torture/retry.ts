/**
 * Retries a write with an unknown outcome at the next datacenter, with the same idempotency key.
 */
import { type ApiResponse, NoResponse, sendOnce } from "../../support/api.ts";

const outcomeUnknown = 504;
/** Nothing was proposed there. */
const refusals = [429, 503, 507];

/**
 * Tries one server after another while the outcome is unknown. A later rejection does not prove
 * that an earlier attempt had no effect, so the first unknown outcome is returned then.
 */
export function sendUntilKnown(others: readonly string[], send = sendOnce): typeof sendOnce {
  return async (url, ...request) => {
    let unknown: ApiResponse | NoResponse | null = null;
    for (const each of [url, ...others]) {
      const response = await send(each, ...request).catch((error: NoResponse) => error);
      if (response instanceof NoResponse ? response.sent : response.status === outcomeUnknown)
        unknown ??= response;
      else if (
        unknown === null ||
        !(response instanceof NoResponse || refusals.includes(response.status))
      )
        return settled(response);
    }
    return settled(unknown as ApiResponse | NoResponse);
  };
}

function settled(response: ApiResponse | NoResponse): ApiResponse {
  if (response instanceof NoResponse) throw response;
  return response;
}
