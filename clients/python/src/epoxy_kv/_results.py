"""What calls return."""

from dataclasses import dataclass
from typing import Literal

from ._wire import Json, decode, decode_optional


@dataclass(frozen=True)
class Entry:
    """A key that exists. `lease` is the id of the lease that it is attached to."""

    key: bytes
    value: bytes
    version: int
    lease: str | None


@dataclass(frozen=True)
class Result:
    """The result of a command. It is false if a condition was not met, and nothing was written.

    `value` and `version` are then those of the key that failed, and in a transaction `failed` is
    the index of its check. A transaction that succeeded has the `results` of its commands.
    """

    ok: bool
    value: bytes | None
    version: int | None
    failed: int | None
    results: tuple["Result", ...]

    def __bool__(self) -> bool:
        return self.ok


@dataclass(frozen=True)
class Reservation:
    """Only the owner gets `version`, and the fencing `token` if it passed a lease object."""

    owner: bytes
    is_mine: bool
    version: int | None = None
    token: int | None = None

    def __bool__(self) -> bool:
        return self.is_mine


@dataclass(frozen=True)
class Event:
    """A change, or a gap, which has only a `position`. A watch can resume `after` a position."""

    kind: Literal["put", "delete", "gap"]
    position: str
    key: bytes = b""
    value: bytes | None = None
    version: int = 0
    lease: str | None = None


def entry_of(json: Json) -> Entry:
    return Entry(decode(json["key"]), decode(json["value"]), json["version"], json.get("lease"))


def result_of(json: Json) -> Result:
    value = decode_optional(json.get("value", json.get("current")))
    results = tuple(map(result_of, json.get("results", ())))
    return Result(json["ok"], value, json.get("version"), json.get("failed"), results)
