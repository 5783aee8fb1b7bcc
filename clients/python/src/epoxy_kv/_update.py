"""Optimistic read-modify-write. The clients call the user's function, each in its own way."""

import asyncio
import enum
import math
import random
from dataclasses import dataclass

from ._commands import Check, LeaseHandle, Version, lease_field, swap
from ._errors import NothingHappened
from ._keys import LINEARIZABLE, propose, read_key
from ._results import Entry
from ._tasks import now
from ._transport import Transport
from ._wire import Data, to_bytes

ROUND_ATTEMPTS = 4
"""A call that backs off loses to every new call, so it backs off only after this many attempts."""
CONTENDED_SECONDS = 5.0
STREAK_MAX = 12


class Deletion(enum.Enum):
    DELETE = enum.auto()


DELETE = Deletion.DELETE
"""The function of `update` returns this to delete the key."""

Updated = Data | Deletion | None


@dataclass(frozen=True)
class LastWrite:
    """A client's last update of a key. `streak` counts the back-to-back calls since a pause."""

    ended: float = -math.inf
    latency: float = 0
    conflict: float = -math.inf
    streak: int = 0


class Update:
    """One call: `read`, and then `write` until it returns True. `entry` is the key's state.

    spec/CLIENT.md explains the delays, under "Contended updates".
    """

    def __init__(
        self,
        transport: Transport,
        last_writes: dict[bytes, LastWrite],
        key: Data,
        lease: LeaseHandle | str | None,
    ) -> None:
        self._transport, self._last_writes = transport, last_writes
        self._key = to_bytes(key, "a key")
        self._given_lease: str | None = lease_field(lease).get("lease")
        self._kept_lease: str | None = None
        self._deadline = now() + transport.timeout
        self._conflicts, self._streak = 0, 1
        self.entry: Entry | None = None

    @property
    def value(self) -> bytes | None:
        return None if self.entry is None else self.entry.value

    async def read(self) -> None:
        last = self._last_writes.get(self._key, LastWrite())
        if now() - last.ended < last.latency:
            # The winner learns of its write first, so a distant rival wins only while it pauses.
            if last.streak >= STREAK_MAX or now() - last.conflict < CONTENDED_SECONDS:
                await self._sleep(min(1, 4 * last.latency) * random.uniform(0.5, 1.5))
            else:
                self._streak = last.streak + 1
        self.entry = await read_key(self._transport, self._key, LINEARIZABLE, self._deadline)

    async def write(self, updated: Updated) -> bool:
        """Returns False if another client was faster."""
        key, found = self._key, self.entry
        if updated is None and found is not None:
            # A function that lacks a `return` must not delete the key.
            raise TypeError("update's function returned None: return a value, or epoxy_kv.DELETE")
        value = None
        if updated is not None and updated is not DELETE:
            value = to_bytes(updated, "the result of update's function")
        # A key may be absent because its lease has ended. It must not return as a permanent one.
        self._kept_lease = found.lease if found else self._kept_lease
        lease = None if value is None else self._given_lease or self._kept_lease
        if (value, lease) == (self.value, found and found.lease):
            return True
        check, sent = Check(key, Version(found.version) if found else None), now()
        result = await propose(self._transport, swap(check, value, lease), None, self._deadline)
        latency = self._record(sent, result.ok)
        if result:
            self.entry = None if value is None else Entry(key, value, result.version or 0, lease)
            return True
        await self._back_off(latency)
        # A conflict has no lease, but a local read of the same version has. It saves a round trip.
        self.entry = await read_key(self._transport, key, {"read": "local"}, self._deadline)
        if self.value != result.value or (self.entry and self.entry.version != result.version):
            self.entry = await read_key(self._transport, key, LINEARIZABLE, self._deadline)
        return False

    def _record(self, sent: float, won: bool) -> float:
        """Returns the latency of the write. The dictionary has the oldest write first."""
        writes, ended = self._last_writes, now()
        conflict = writes.pop(self._key, LastWrite()).conflict
        writes[self._key] = LastWrite(ended, ended - sent, conflict if won else ended, self._streak)
        while ended - writes[oldest := next(iter(writes))].ended > CONTENDED_SECONDS:
            del writes[oldest]
        return ended - sent

    async def _back_off(self, latency: float) -> None:
        self._conflicts += 1
        # With less time left, the timeout could cut off the next write, and hide its outcome.
        if self._deadline - now() <= self._transport.timeout / 10:
            message = f"others changed {self._key!r} during all {self._conflicts} attempts"
            raise NothingHappened("preconditionFailed", f"{message}: try again")
        rounds, rest = divmod(self._conflicts, ROUND_ATTEMPTS)
        if rest == 0:
            await self._sleep(random.uniform(0, min(1, latency * 4 ** min(rounds, 10))))

    async def _sleep(self, seconds: float) -> None:
        async with self._transport.tasks.until_closed():
            await asyncio.sleep(min(seconds, (self._deadline - now()) / 10))
