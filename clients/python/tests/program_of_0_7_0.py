"""A program that was right with 0.7.0, and must still run and pass mypy. Never edit it.

Usage: python program_of_0_7_0.py URL PREFIX
"""

import asyncio
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from epoxy_kv import (
    Add,
    AsyncClient,
    AsyncLease,
    AsyncLock,
    AsyncWatch,
    Check,
    Client,
    Command,
    Delete,
    Entry,
    EpoxyError,
    Event,
    Get,
    Lease,
    Lock,
    NothingHappened,
    OutcomeUnknown,
    Put,
    Reservation,
    Result,
    Version,
    Watch,
)

url, prefix = sys.argv[1:]
key, name, counter = (f"{prefix}/{part}" for part in ("key", "lock", "counter"))


def keys(db: Client) -> None:
    watch: Watch = db.watch(key=key, start_with_gap=True)
    version: int = db.put(key, "a", idempotency_key=key)
    events: list[Event] = [next(watch), next(watch)]
    assert [event.kind for event in events] == ["gap", "put"]
    watch.close()
    assert watch.poll(0) is None
    assert db.compare_and_swap(key, Version(version), b"b", ttl=600)
    entry: Entry | None = db.get_entry(key, read="linearizable")
    assert entry and entry.lease and list(db.list(key, read="linearizable")) == [entry]
    commands: list[Command] = [Get(key), Delete(key), Put(counter, "0"), Add(f"{counter}/2")]
    result: Result = db.txn([Check(key, "b")], commands)
    assert result.results[0].value == b"b" and db.add(f"{counter}/2", 2, max=3).value == b"3"


def locks(db: Client) -> None:
    def increment(_: int) -> int:
        with db.lock(name, owner="me", ttl=600, wait=None, ordered=True) as lock:
            db.put(counter, str(int(db.get(counter) or 0) + 1))
            return lock.token

    with ThreadPoolExecutor(3) as pool:
        assert len(set(pool.map(increment, range(6)))) == 6 and db.get(counter) == b"6"

    lock: Lock = db.lock(name, ttl=600)
    try:
        db.lock(name, wait=0)
        raise AssertionError("two holders")
    except (NothingHappened, OutcomeUnknown) as error:
        caught: EpoxyError = error
        assert caught.code == "held" and not caught.transient
    with lock:
        lost: threading.Event = lock.lost
        assert lock.valid and lock.release() and lost.is_set()
    assert lock.release()

    with ExitStack() as stack:
        lease: Lease = stack.enter_context(db.lease(600))
        mine: Reservation = db.reserve(key, "me", lease=lease)
        assert mine.token == lease.token_base + (mine.version or 0)
    assert db.get(key) is None


def closing(db: Client) -> None:
    """A signal handler closes the client inside a block, while a daemon thread leads."""
    leads = threading.Event()

    def lead(client: Client) -> None:
        with client.elect(key, "me", ttl=20):
            leads.set()
            threading.Event().wait()

    with Client([url], timeout=60) as client, client.lock(name, ttl=20):
        threading.Thread(target=lead, args=[client], daemon=True).start()
        leads.wait()
        client.close()
    assert db.leader(key) is None and db.get(name) is None


async def in_asyncio() -> None:
    async with AsyncClient([url], timeout=60, token=None, read_from_learners=False) as db:
        lock: AsyncLock = await asyncio.create_task(db.lock(name, ttl=600))
        async with lock, db.lease(600) as granted, db.watch(key) as opened:
            lease: AsyncLease = granted
            watch: AsyncWatch = opened
            await db.put(key, "v", lease=lease)
            assert (await anext(watch)).lease == lease.id
        async with db.elect(name, "me", ttl=600, wait=60) as leadership:
            assert leadership.token > lock.token and await db.leader(name) == b"me"
        await leadership.lost.wait()


with Client([url], timeout=60) as shared:
    keys(shared)
    locks(shared)
    closing(shared)
asyncio.run(in_asyncio())
