import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import READ, WRITE, Reply

from epoxy_kv import DELETE, AsyncClient, Client, NothingHappened, OutcomeUnknown, _update


def increment(value):
    return str(int(value or 0) + 1)


def test_concurrent_updates_lose_nothing(db, key):
    with ThreadPoolExecutor(6) as pool:
        entries = list(pool.map(lambda _: db.update(key, increment), range(24)))
    assert sorted(int(entry.value) for entry in entries) == list(range(1, 25))
    assert db.get_entry(key) in entries and db.get(key) == b"24"


def test_an_async_function_runs_again_after_a_conflict(url, key):
    async def main():
        async def append(value):
            if value is None:
                await db.put(key, "rival")
            return (value or b"") + b"!"

        async with AsyncClient([url], timeout=60) as db:
            assert (await db.update(key, append)).value == b"rival!"

    asyncio.run(main())


def test_the_function_runs_in_the_callers_thread(db, key):
    assert int(db.update(key, lambda _: str(threading.get_ident())).value) == threading.get_ident()


def test_a_conflict_costs_only_a_local_read(db, proxied, proxy, key):
    proxied.update(key, lambda value: increment(value or (db.put(key, "5") and 0)))
    assert [request.body["read"] for request in proxy.seen(READ)] == ["linearizable", "local"]
    assert db.get(key) == b"6"


def test_a_stale_local_read_is_not_used(db, proxied, proxy, key):
    def stale(body):
        return body.replace(b'"5"', b"null")

    seen = []
    proxy.next[READ] = [None, stale]
    proxied.update(key, lambda value: seen.append(value) or value or (db.put(key, "5") and "1"))
    assert seen == [None, b"5"]


def test_delete(db, key):
    db.put(key, "v")
    assert db.update(key, lambda _: DELETE) is None and db.get(key) is None


def test_a_function_without_a_result_deletes_nothing(db, key):
    db.put(key, "v")
    with pytest.raises(TypeError, match="DELETE"):
        db.update(key, lambda _: None)
    assert db.get(key) == b"v"


@pytest.mark.parametrize("exists", [False, True])
def test_an_unchanged_value_is_not_written(db, proxied, proxy, key, exists):
    if exists:
        db.put(key, "v", ttl=600)
    assert proxied.update(key, lambda value: value) == db.get_entry(key)
    assert not proxy.seen(WRITE)


def test_an_exception_of_the_function_ends_the_call(db, key):
    db.put(key, "no number")
    with pytest.raises(ValueError):
        db.update(key, increment)


def test_a_key_keeps_its_lease_or_gets_the_given_one(db, key):
    with db.lease(600) as first, db.lease(600) as second:
        db.put(key, "1", lease=first)
        assert db.update(key, increment).lease == db.get_entry(key).lease == first.id
        db.update(key, lambda value: value, lease=second)
        assert db.get_entry(key).lease == second.id


def test_a_key_whose_lease_ends_does_not_return(db, key):
    lease = db.lease(600)
    db.put(key, "1", lease=lease)
    with pytest.raises(NothingHappened, match="leaseNotFound"):
        db.update(key, lambda _: lease.revoke() and "2")
    assert db.get(key) is None


def test_a_lost_response_applies_the_change_once(proxied, proxy, key):
    proxy.next[WRITE] = ["drop"]
    assert proxied.update(key, increment).value == proxied.get(key) == b"1"


def test_an_unknown_outcome_is_not_taken_for_a_conflict(proxied, proxy, key):
    proxy.next[WRITE] = [Reply(504, "outcomeUnknown", {"shouldRetry": False}, forward=True)]
    with pytest.raises(OutcomeUnknown):
        proxied.update(key, increment)
    assert proxied.get(key) == b"1"


def test_a_read_is_retried(proxied, proxy, key):
    proxy.next[READ] = [Reply(503, "noQuorum")]
    assert proxied.update(key, increment).value == b"1"


def test_conflicts_end_before_the_timeout(db, key, monkeypatch):
    def lose(_):
        db.add(key)
        monkeypatch.setattr(_update, "now", lambda: clock() + 55)
        return "mine"

    clock = _update.now
    with pytest.raises(NothingHappened, match="preconditionFailed"):
        db.update(key, lose)
    assert db.get(key) == b"1"


def test_a_loop_that_always_wins_pauses_for_distant_rivals(url, key, monkeypatch):
    async def pause(_, seconds):
        pauses.append(seconds)

    # Each write takes a second, and no other time passes.
    def write(*arguments):
        time[0] += 1
        return propose(*arguments)

    pauses, time, propose = [], [_update.now()], _update.propose
    monkeypatch.setattr(_update, "now", lambda: time[0])
    monkeypatch.setattr(_update, "propose", write)
    monkeypatch.setattr(_update.Update, "_sleep", pause)
    with Client([url], timeout=60) as db:
        for _ in range(2 * _update.STREAK_MAX + 1):
            db.update(key, increment)
    assert len(pauses) == 2
