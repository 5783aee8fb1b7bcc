"""The client of Epoxy: `Client` for threads, and `AsyncClient` for asyncio."""

from ._blocking import Cache, Client, Lease, Lock, Registration, Watch
from ._cache import AsyncCache
from ._client import AsyncClient
from ._commands import Add, Check, Command, Delete, Get, Put, Version
from ._errors import EpoxyError, LockLost, NothingHappened, OutcomeUnknown
from ._leases import AsyncLease
from ._locks import AsyncLock
from ._registrations import AsyncRegistration
from ._results import Entry, Event, Reservation, Result
from ._update import DELETE
from ._watch import AsyncWatch

__all__ = [
    "DELETE",
    "Add",
    "AsyncCache",
    "AsyncClient",
    "AsyncLease",
    "AsyncLock",
    "AsyncRegistration",
    "AsyncWatch",
    "Cache",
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
    "Registration",
    "Reservation",
    "Result",
    "Version",
    "Watch",
]
