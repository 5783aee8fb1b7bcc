"""The errors of a call. Steps are those of spec/CLIENT-CONTRACT.md, in every file."""

import logging

logger = logging.getLogger("epoxy_kv")
"""Gets the failures in the background, which no call can raise."""


class EpoxyError(Exception):
    """A call has failed. Catch the two subclasses separately: they need different reactions.

    `code` is one of spec/ERRORS.md, or the client's own: `unreachable`, `timeout`,
    `connectionLost`, `foreignAnswer`, `tokenUnavailable`, `held`, `limitMismatch` or `closed`.
    `reason` is the server's detail of the code. `transient` says that the cause is an outage or an
    overload.
    """

    def __init__(
        self, code: str, message: str, reason: str | None = None, transient: bool = False
    ) -> None:
        super().__init__(code, message)
        self.code, self.message, self.reason, self.transient = code, message, reason, transient

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class NothingHappened(EpoxyError):
    """This call was not applied and never will be, so it is safe to repeat."""


class OutcomeUnknown(EpoxyError):
    """The write may have been applied, or may still be. Do not treat this as a failure."""


class LockLost(Exception):
    """A lock or a leadership was lost before its release, and `why` gives the cause.

    The work has run, perhaps beside another holder. This is no `EpoxyError`, so that a handler
    which repeats failed calls does not repeat that work.
    """

    def __init__(self, name: bytes, why: str) -> None:
        super().__init__(name, why)
        self.name, self.why = name, why

    def __str__(self) -> str:
        return f"the lock {self.name!r} was lost before its release ({self.why})"
