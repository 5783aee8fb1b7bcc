"""Keys that stay for as long as their process runs (steps 17 to 19)."""

import asyncio
import random
from contextlib import suppress
from typing import Self

from ._commands import Check, Put, swap
from ._errors import EpoxyError, logger
from ._keys import LINEARIZABLE, propose, read_key
from ._leases import renew, revoke
from ._tasks import now
from ._transport import Call, Transport
from ._wire import Data, milliseconds, to_bytes

PERIOD_SECONDS_MAX = 60.0
CLOSE_SECONDS_MAX = 5.0


class AsyncRegistration:
    """A key that is written again whenever it is absent. It gives no exclusive ownership.

    `error` is that of the latest attempt to keep the key, or None if that has succeeded.
    """

    def __init__(self, transport: Transport, key: Data, value: Data, ttl: float) -> None:
        self._transport, self._ttl_ms = transport, milliseconds(ttl, "ttl")
        self._key, self._value = to_bytes(key, "a key"), to_bytes(value, "a value")
        self._period = min(ttl, PERIOD_SECONDS_MAX)
        self._lease: str | None = None
        self._task: asyncio.Task[None] | None = None
        self._revocation: asyncio.Task[bool] | None = None
        self.error: EpoxyError | None = None

    @classmethod
    async def _open(cls, transport: Transport, key: Data, value: Data, ttl: float) -> Self:
        self, started = cls(transport, key, value, ttl), now()
        deadline = started + transport.timeout
        try:
            # No write goes with the grant, so even a late write has a lease that `close` revokes.
            lease = self._lease = await self._grant(deadline)
            await propose(transport, Put(key, value, lease=lease).to_json(), None, deadline)
            async with transport.tasks.until_closed():
                self._task = transport.tasks.spawn(self._keep(started))
                transport.tasks.on_close.add(self._on_close)
        except BaseException:
            if self._lease:
                self._abandon()
            raise
        return self

    async def _grant(self, deadline: float | None = None) -> str:
        call = Call("write", "/v1/leases", {"ttlMs": self._ttl_ms}, "id")
        return str((await self._transport.send(call, deadline))["id"])

    async def _keep(self, started: float) -> None:
        pause = started + self._period / 3 - now()
        while True:
            await asyncio.sleep(pause)
            started = now()
            try:
                await self._round()
                self.error, pause = None, started + self._period / 3 - now()
            except EpoxyError as error:
                if self.error is None:
                    logger.warning("the registration of %r may lapse: %s", self._key, error)
                self.error, pause = error, self._period * random.uniform(0.05, 0.1)

    async def _round(self) -> None:
        transport = self._transport
        if self._lease is not None:
            try:
                await renew(transport, self._lease, self._period)
            except EpoxyError as error:
                if error.code != "leaseNotFound":
                    raise
                self._lease = None
        self._lease = self._lease or await self._grant()
        # A slow read or write must not hold up the next renewal.
        timeout = min(transport.timeout, self._period / 2)
        if await read_key(transport, self._key, LINEARIZABLE, timeout=timeout) is None:
            write = swap(Check(self._key, None), self._value, self._lease)
            await propose(transport, write, timeout=timeout)

    async def _revoke(self) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_SECONDS_MAX if self._transport.tasks.closed else None):
                return self._lease is None or await revoke(self._transport, self._lease)
        return False

    def _on_close(self) -> float:
        self._abandon()
        return 0

    def _abandon(self) -> asyncio.Task[bool]:
        self._transport.tasks.on_close.discard(self._on_close)
        if self._task:
            self._task.cancel()
        if self._revocation is None:
            self._revocation = self._transport.tasks.spawn(self._revoke(), cleanup=True)
        return self._revocation

    async def close(self) -> bool:
        """Deletes the key, unless another write has replaced it. After False, it expires."""
        if self._transport.tasks.forked:
            return False
        # The revocation is a task of its own, so that it outlives a cancelled caller.
        await asyncio.wait([revocation := self._abandon()])
        return not revocation.cancelled() and revocation.result()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
