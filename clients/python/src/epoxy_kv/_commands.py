"""The checks and commands of a transaction. Single writes use them too."""

from abc import ABC, abstractmethod
from dataclasses import KW_ONLY, dataclass
from typing import Protocol

from ._wire import Data, Json, encode, integer


class LeaseHandle(Protocol):
    id: str
    token_base: int


def lease_field(lease: LeaseHandle | str | None) -> Json:
    lease_id = getattr(lease, "id", lease)
    if not isinstance(lease_id, str | None):
        raise TypeError(f"lease must be a lease or its id, not {type(lease).__name__}")
    return {} if lease_id is None else {"lease": lease_id}


@dataclass(frozen=True)
class Version:
    """Expects a key to have this version, whatever its value."""

    number: int


@dataclass(frozen=True)
class Check:
    """Expects a key to have a value or a `Version`, or with None to be absent."""

    key: Data
    expected: Data | Version | None

    def to_json(self) -> Json:
        key, expected = encode(self.key, "a key"), self.expected
        if isinstance(expected, Version):
            return {"key": key, "expectVersion": integer(expected.number, "a version")}
        value = None if expected is None else encode(expected, "an expected value")
        return {"key": key, "expectOneOf": [value]}


def swap(check: Check, value: Data | None, lease: LeaseHandle | str | None) -> Json:
    """The command that writes a key if its check holds. The value None deletes the key."""
    new = None if value is None else encode(value, "a value")
    return {"kind": "checkAndSet", **check.to_json(), "newValue": new, **lease_field(lease)}


class Command(ABC):
    """A `Put`, `Delete`, `Add` or `Get`. With this base, mypy infers the type of a mixed list."""

    @abstractmethod
    def to_json(self) -> Json: ...


@dataclass(frozen=True)
class Put(Command):
    key: Data
    value: Data
    _: KW_ONLY
    lease: LeaseHandle | str | None = None

    def to_json(self) -> Json:
        key, value = encode(self.key, "a key"), encode(self.value, "a value")
        return {"kind": "set", "key": key, "value": value, **lease_field(self.lease)}


@dataclass(frozen=True)
class Delete(Command):
    key: Data

    def to_json(self) -> Json:
        return {"kind": "delete", "key": encode(self.key, "a key")}


@dataclass(frozen=True)
class Add(Command):
    key: Data
    delta: int = 1
    _: KW_ONLY
    min: int | None = None
    max: int | None = None

    def to_json(self) -> Json:
        limits = {"min": self.min, "max": self.max}
        amounts = {"delta": self.delta} | {k: n for k, n in limits.items() if n is not None}
        # The server parses a JSON number as a double, so only decimal text keeps all 64 bits.
        texts = {name: str(integer(amount, name)) for name, amount in amounts.items()}
        return {"kind": "add", "key": encode(self.key, "a key"), **texts}


@dataclass(frozen=True)
class Get(Command):
    key: Data

    def to_json(self) -> Json:
        return {"kind": "get", "key": encode(self.key, "a key")}
