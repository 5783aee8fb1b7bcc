"""Checks arguments, and converts them to and from the JSON of the HTTP API (step 1)."""

import base64
import json
import math
import re
from contextlib import suppress
from typing import Any

Json = dict[str, Any]
Data = str | bytes
"""A key or a value. A string stands for its UTF-8 bytes."""


def to_bytes(data: Data, what: str) -> bytes:
    if not isinstance(data, str | bytes):
        raise TypeError(f"{what} must be str or bytes, not {type(data).__name__}")
    return data.encode() if isinstance(data, str) else data


def encode(data: Data, what: str) -> str | Json:
    raw = to_bytes(data, what)
    with suppress(UnicodeDecodeError):
        # An escape takes up to six bytes, so text with many of them would not fit a request.
        if len(json.dumps(text := raw.decode(), ensure_ascii=False)) <= len(text) * 4 / 3 + 64:
            return text
    return {"base64": base64.b64encode(raw).decode()}


def decode(wire: str | Json) -> bytes:
    return wire.encode() if isinstance(wire, str) else base64.b64decode(wire["base64"])


def decode_optional(wire: str | Json | None) -> bytes | None:
    return None if wire is None else decode(wire)


def integer(number: int, what: str) -> int:
    if not isinstance(number, int) or isinstance(number, bool):
        raise TypeError(f"{what} must be an int, not {type(number).__name__}")
    return number


def milliseconds(seconds: float, what: str) -> int:
    if not isinstance(seconds, int | float) or isinstance(seconds, bool):
        raise TypeError(f"{what} must be a number of seconds, not {type(seconds).__name__}")
    if not 0 <= seconds < math.inf:
        raise ValueError(f"{what} must be finite and not negative, but is {seconds}")
    return round(seconds * 1000)


def header_value(text: str, what: str) -> str:
    """The message omits the text, which may be a secret."""
    if not isinstance(text, str):
        raise TypeError(f"{what} must be a str, not {type(text).__name__}")
    if not re.fullmatch("[ -~]+", text) or text != text.strip():
        raise ValueError(f"{what} must be printable ASCII, without a newline or outer spaces")
    return text


def read_mode(read: str | None, max_age: float | None, modes: tuple[str, ...]) -> Json:
    """The fields that select a read mode. The first of `modes` is the default."""
    if max_age is not None:
        if read is not None:
            raise ValueError("max_age is a read mode of its own: leave out either read or max_age")
        return {"maxAgeMs": milliseconds(max_age, "max_age")}
    if read is not None and read not in modes:
        raise ValueError(f"read must be one of {', '.join(modes)}, not {read!r}")
    return {"read": read or modes[0]}
