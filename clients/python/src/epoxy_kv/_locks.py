"""Locks, elections and reservations (steps 12 to 16)."""

import asyncio
import math
import re
from contextlib import suppress

from ._commands import Check, Delete, LeaseHandle, lease_field
from ._errors import EpoxyError, NothingHappened
from ._keys import NOT_APPLIED, propose, read_key
from ._leases import AsyncLease, grant
from ._results import Event, Reservation, result_of
from ._tasks import now
from ._transport import Transport, backoff
from ._watch import GAP_FIRST, follow
from ._wire import Data, Json, encode, milliseconds, to_bytes

LINEARIZABLE = {"read": "linearizable"}
POLL_SECONDS = 2.0


def limit_in(value: bytes | None) -> int | None:
    """The number of slots that a semaphore's marker names, or None for any other value."""
    marker = re.fullmatch(rb"epoxy-semaphore:([1-9]\d{0,2})", value or b"")
    return int(marker[1]) if marker and int(marker[1]) <= 500 else None


async def clear_marker(
    transport: Transport, name: bytes, limit: int, deadline: float | None = None
) -> bool:
    """Deletes a marker unless a slot is held, and returns whether the marker is gone."""
    slots = [Check(b"%s/.lock/slot/%03d" % (name, slot), None) for slot in range(limit)]
    checks = [check.to_json() for check in [Check(name, f"epoxy-semaphore:{limit}"), *slots]]
    txn = {"kind": "txn", "checks": checks, "commands": [Delete(name).to_json()]}
    try:
        result = await propose(transport, txn, None, deadline)
    except EpoxyError as error:
        # Whatever became of the marker, the caller has not written the key.
        raise NothingHappened(error.code, error.message, error.reason, error.transient) from error
    return result.ok or result.failed == 0


class AsyncLock(AsyncLease):
    """A held lock or leadership. Send its fencing `token` to the resource that it protects."""

    def __init__(self, transport: Transport, granted: Json, sent: float, name: bytes) -> None:
        super().__init__(transport, granted, sent)
        self.token: int = self.token_base + granted["firstWrite"]["version"]
        self._tasks.append(transport.tasks.spawn(self._poll(name)))

    async def _poll(self, name: bytes) -> None:
        """Renewals succeed even after a foreign write, so only a read shows one (step 15)."""
        while self.valid:
            await asyncio.sleep(POLL_SECONDS)
            with suppress(EpoxyError):
                entry = await read_key(self._transport, name, LINEARIZABLE)
                if entry is None or entry.lease != self.id:
                    break
        self._end()

    async def release(self) -> bool:
        """Releases the lock. After False, it expires by itself instead."""
        return await self.revoke()


async def until_free(transport: Transport, name: bytes, limit: int | None) -> None:
    """Returns when another attempt may succeed. The first gap covers a release before the watch."""

    async def is_free(event: Event | None) -> bool:
        if event is None:
            return False
        if limit is not None:
            return event.kind != "put" and await clear_marker(transport, name, limit)
        state = await read_key(transport, name, LINEARIZABLE) if event.kind == "gap" else event
        return state is None or state.value is None or limit_in(state.value) is not None

    keys = {"key": name} if limit is None else {"prefix": name + b"/.lock/slot/"}
    await follow(transport, keys, GAP_FIRST, is_free)


async def acquire(
    transport: Transport, key: Data, owner: Data, ttl: float, wait: float | None
) -> AsyncLock:
    name = to_bytes(key, "a name")
    if limit_in(to_bytes(owner, "a value")) is not None:
        raise ValueError("this value is reserved for semaphores: choose another one")
    write = Check(name, None).to_json() | {"value": encode(owner, "a value")}
    deadline = math.inf if wait is None else now() + milliseconds(wait, "wait") / 1000
    pauses = backoff()
    while True:
        try:
            granted, sent = await grant(transport, ttl, {"firstWrite": write}, deadline)
            if result := result_of(granted["firstWrite"]):
                return AsyncLock(transport, granted, sent, name)
            limit = limit_in(result.value)
            if limit is not None and await clear_marker(transport, name, limit):
                continue
            if now() >= deadline:
                break
            left = None if wait is None else deadline - now()
            async with transport.tasks.until_closed():
                try:
                    async with asyncio.timeout(left):
                        await until_free(transport, name, limit)
                except TimeoutError:
                    break
        except NothingHappened as error:
            # A client that has never reached its cluster is probably misconfigured.
            is_outage = error.transient and transport.cluster is not None
            if not (is_outage or error.code == "leaseNotFound") or now() >= deadline:
                raise
            await asyncio.sleep(next(pauses))
    raise NothingHappened("held", f"another client still holds {key!r} after {wait} s")


async def reserve(
    transport: Transport, key: Data, value: Data, lease: LeaseHandle | str | None
) -> Reservation:
    name, mine = to_bytes(key, "a key"), to_bytes(value, "a value")
    offered = encode(mine, "a value")
    expected = [None] if lease is None else [None, offered]
    command = {"kind": "checkAndSet", "key": encode(name, "a key"), "expectOneOf": expected}
    command |= {"newValue": offered, **lease_field(lease)}
    deadline = now() + transport.timeout
    with suppress(NothingHappened):
        # An optimistic read of an absent key asks every voter, so a local read comes first. The
        # reads leave the write at least one attempt.
        reads_end = deadline - transport.timeout / 3
        entry = await read_key(transport, name, {"read": "local"}, reads_end)
        if entry and not entry.lease:
            entry = await read_key(transport, name, {"read": "optimistic"}, reads_end)
        if entry and not entry.lease and entry.value != mine and limit_in(entry.value) is None:
            return Reservation(entry.value, is_mine=False)
    result = await propose(transport, command, None, deadline)
    limit = limit_in(result.value)
    if limit is not None and await clear_marker(transport, name, limit, deadline):
        result = await propose(transport, command, None, deadline)
    if not result and result.value is not None and result.value != mine:
        return Reservation(result.value, is_mine=False)
    if not result and lease is not None:
        # The condition was met, so the lease is from before a restore (spec/LEASES.md step 15a).
        raise NothingHappened("leaseNotFound", NOT_APPLIED["leaseNotFound"])
    base = getattr(lease, "token_base", None)
    return Reservation(mine, True, result.version, None if base is None else base + result.version)
