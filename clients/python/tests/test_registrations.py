import asyncio

import pytest
from support import READ, WRITE, Reply, cancel_at_each_step, fetch, lease_exists, until

from epoxy_kv import AsyncClient, NothingHappened, OutcomeUnknown, _leases, _registrations

LONG = 600


@pytest.fixture(autouse=True)
def quick_rounds(monkeypatch):
    monkeypatch.setattr(_registrations, "PERIOD_SECONDS_MAX", 0.6)


def until_a_round_has_passed(proxy):
    reads = len(proxy.seen(READ))
    until(lambda: len(proxy.seen(READ)) > reads + 1)


def test_the_key_exists_until_the_end_of_the_block(db, key):
    db.put(key, "earlier")
    with db.register(key, "paris", ttl=LONG) as registration:
        assert db.get(key) == b"paris" and registration.error is None
    assert db.get(key) is None and registration.close()


def test_closing_the_client_deletes_the_key(db, url, key):
    async def main():
        async with AsyncClient([url], timeout=60) as client:
            await client.register(key, "paris", ttl=LONG)
            assert db.get(key) == b"paris"

    asyncio.run(main())
    assert db.get(key) is None


@pytest.mark.parametrize("cause", ["deletion", "revocation"])
def test_an_absent_key_returns(db, url, key, cause):
    with db.register(key, "paris", ttl=LONG):
        first = db.get_entry(key)
        if cause == "deletion":
            db.delete(key)
        else:
            fetch(url, f"/v1/leases/{first.lease}/revoke", {})
        again = until(lambda: db.get_entry(key))
        assert again.value == b"paris" and again.version > first.version
    assert db.get(key) is None


@pytest.mark.parametrize("refusal", [Reply(503, "noQuorum"), Reply(401, "unauthenticated")])
def test_the_lease_is_kept_through_a_long_outage(db, proxied, proxy, key, refusal, monkeypatch):
    with proxied.register(key, "paris", ttl=LONG) as registration:
        entry, clock = db.get_entry(key), _leases.now
        proxy.always = lambda _: refusal
        monkeypatch.setattr(_leases, "now", lambda: clock() + 2 * LONG)
        until(lambda: registration.error and registration.error.code == refusal.code)
        proxy.always = lambda _: None
        until(lambda: registration.error is None)
        assert db.get_entry(key) == entry and proxy.granted() == {entry.lease}


def test_a_later_write_stays_even_after_the_close(db, proxied, proxy, key):
    with proxied.register(key, "paris", ttl=LONG):
        db.put(key, "tokyo")
        until_a_round_has_passed(proxy)
    assert db.get(key) == b"tokyo"


def test_a_write_between_the_read_and_the_repair_stays(db, proxied, proxy, key):
    def write_first(request):
        if request.route == WRITE:
            db.put(key, "tokyo")

    with proxied.register(key, "paris", ttl=LONG):
        proxy.always = write_first
        db.delete(key)
        until(lambda: len(proxy.seen(WRITE)) > 1)
        until_a_round_has_passed(proxy)
        assert db.get(key) == b"tokyo"


@pytest.mark.parametrize(
    ("fault", "error"),
    [
        (Reply(403, "forbidden"), NothingHappened),
        (Reply(504, "outcomeUnknown", {"shouldRetry": False}, forward=True), OutcomeUnknown),
    ],
)
def test_a_failed_first_write_leaves_nothing(db, proxied, proxy, url, key, fault, error):
    proxy.next[WRITE] = [fault]
    with pytest.raises(error):
        proxied.register(key, "paris", ttl=LONG)
    [lease] = proxy.granted()
    until(lambda: not lease_exists(url, lease))
    assert db.get(key) is None


def test_closing_the_client_undoes_a_first_write_in_flight(db, proxy, key):
    async def main():
        async with AsyncClient([proxy.url], timeout=600) as client:
            task = asyncio.create_task(client.register(key, "paris", ttl=LONG))
            await asyncio.to_thread(until, lambda: db.get(key))
        with pytest.raises(OutcomeUnknown):
            await task

    proxy.next[WRITE] = ["hang"]
    asyncio.run(main())
    assert db.get(key) is None


def test_a_failed_close_returns_false(proxied, proxy, key):
    registration = proxied.register(key, "paris", ttl=LONG)
    proxy.always = lambda _: Reply(403, "forbidden")
    assert not registration.close()


def test_a_cancellation_at_any_step_leaves_no_key(db, url, key):
    cancel_at_each_step(url, lambda client, steps: client.register(f"{key}/{steps}", "v", ttl=LONG))
    assert list(db.list(key)) == []
