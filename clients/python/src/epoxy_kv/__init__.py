"""The client of Epoxy: `Client` for threads, and `AsyncClient` for asyncio."""

from ._blocking import Client, Lease, Lock, Watch
from ._client import AsyncClient
from ._commands import Add, Check, Command, Delete, Get, Put, Version
from ._errors import EpoxyError, LockLost, NothingHappened, OutcomeUnknown
from ._leases import AsyncLease
from ._locks import AsyncLock
from ._results import Entry, Event, Reservation, Result
from ._watch import AsyncWatch

__all__ = [
    "Add",
    "AsyncClient",
    "AsyncLease",
    "AsyncLock",
    "AsyncWatch",
    "Check",
    "Client",
    "Command",
    "Delete",
    "Entry",
    "EpoxyError",
    "Event",
    "Get",
    "Lease",
    "Lock",
    "LockLost",
    "NothingHappened",
    "OutcomeUnknown",
    "Put",
    "Reservation",
    "Result",
    "Version",
    "Watch",
]
