"""The table of outcomes: what a failed attempt means for its call (step 3)."""

import json
from dataclasses import dataclass

from ._errors import EpoxyError, NothingHappened, OutcomeUnknown
from ._http import Response
from ._wire import Json

# A proxy can send these statuses after it has forwarded a request, so only Epoxy's code tells.
REFUSALS = {
    404: ("notFound", "leaseNotFound"),
    408: ("requestTimeout",),
    503: ("noQuorum", "notReady", "reconfiguring", "coordinatorUnreachable"),
    507: ("storageFull",),
}


@dataclass
class Failure(Exception):
    """A failed attempt. `unknown` says that it may have been applied."""

    code: str
    message: str
    unknown: bool = False
    retry: bool = True
    demote: bool = True
    reason: str | None = None
    retry_after: float = 0
    unsupported: bool = False
    """The server knows no such path or field."""

    def to_error(self, unknown: bool = False) -> EpoxyError:
        # Waiting does not help a client whose cluster was replaced by a restore.
        transient = self.retry and self.code != "otherCluster"
        kind = OutcomeUnknown if unknown else NothingHappened
        return kind(self.code, self.message, self.reason, transient)


def json_of(response: Response) -> Json:
    try:
        body = json.loads(response.content)
    except ValueError:
        return {}
    return body if isinstance(body, dict) else {}


def failure_of(url: str, response: Response) -> Failure:
    """Classifies a complete response that lacks the expected result."""
    status, error = response.status, json_of(response).get("error")
    if not isinstance(error, dict) or not isinstance(error.get("code"), str):
        code = "foreignAnswer" if status < 300 else f"http{status}"
        error = {"code": code, "message": "the body is not a response of Epoxy"}
    message = f"{url} responded with {status}: {error.get('message')}"
    failure = Failure(error["code"], message, reason=error.get("reason"))
    failure.unsupported = (status == 404 and "path" in error) or "unknownField" in error
    if (seconds := response.headers.get("retry-after", "")).isdecimal():
        failure.retry_after = float(seconds)
    refused = failure.code in REFUSALS.get(status, ())
    if status == 429 or (status == 408 and refused):
        failure.demote, failure.retry = False, failure.reason != "longLeaseLimit"
    elif status in (408, 499) or not 300 <= status < 500:
        failure.unknown, failure.retry = not refused, error.get("shouldRetry") is not False
        failure.demote = failure.retry
    elif status != 421 and (status != 404 or refused):
        failure.demote = failure.retry = False
    return failure
