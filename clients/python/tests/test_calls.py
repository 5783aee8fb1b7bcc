import asyncio
import pickle
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import GRANT, READ, WRITE, Reply, lease_exists, until

from epoxy_kv import (
    Add,
    AsyncClient,
    Check,
    Client,
    Delete,
    Entry,
    Get,
    NothingHappened,
    OutcomeUnknown,
    Put,
    Reservation,
    Version,
)


def test_put_get_delete(db, key):
    assert db.get(key) is None and db.get_entry(key) is None
    version = db.put(key, "")
    assert db.get(key) == b""
    assert db.get_entry(key) == Entry(key.encode(), b"", version, None)
    assert db.delete(key) == version + 1
    assert db.get(key) is None


@pytest.mark.parametrize(
    ("mode", "sent"),
    [
        ({}, {"read": "linearizable"}),
        ({"read": "local"}, {"read": "local"}),
        ({"read": "optimistic"}, {"read": "optimistic"}),
        ({"max_age": 1.5}, {"maxAgeMs": 1500}),
    ],
)
def test_read_modes(proxied, proxy, key, mode, sent):
    proxied.put(key, "v")
    assert proxied.get(key, **mode) == b"v"
    assert [request.body for request in proxy.seen(READ)] == [{"keys": [key], **sent}]


@pytest.mark.parametrize("odd", ["a/../b", ".", "..", "a b+c%2F?#&", "\u2028é", b"\xff\x00\n"])
def test_odd_keys_and_values(db, odd):
    raw = odd.encode() if isinstance(odd, str) else odd
    with db.watch(key=odd) as by_key, db.watch(odd) as by_prefix:
        db.put(odd, odd)
        for event in (next(by_key), next(by_prefix)):
            assert (event.kind, event.key, event.value) == ("put", raw, raw)
    assert db.get(odd) == raw
    assert next((entry.key, entry.value) for entry in db.list(odd)) == (raw, raw)
    assert db.compare_and_swap(odd, odd, None)


def test_compare_and_swap(db, key):
    created = db.compare_and_swap(key, None, "a")
    refused = db.compare_and_swap(key, None, "b")
    assert created and not refused
    assert (refused.value, refused.version) == (b"a", created.version)
    assert db.compare_and_swap(key, "a", "b")
    assert not db.compare_and_swap(key, Version(created.version), "c")
    assert db.compare_and_swap(key, Version(created.version + 1), None)
    assert db.get(key) is None


def test_escapes_do_not_make_a_request_too_large(db, key):
    db.put(key, '"' * 2**20)
    assert db.compare_and_swap(key, '"' * 2**20, "\n" * 2**20)


def test_add_is_exact_and_keeps_its_limits(db, key):
    top = 2**63 - 1
    assert db.add(key, top - 2)
    assert int(db.add(key, max=top - 1).value) == top - 1
    assert not db.add(key, max=top - 1)
    assert not db.add(key, -top, min=0)
    assert int(db.get(key)) == top - 1
    db.put(key, "text")
    with pytest.raises(NothingHappened, match="notACounter"):
        db.add(key)


def test_txn(db, key):
    checks = [Check(f"{key}/old", None), Check(key, None)]
    commands = [Put(key, "ada"), Add(f"{key}/n", 2), Get(f"{key}/n"), Delete(f"{key}/old")]
    assert db.txn(checks, commands).results[2].value == b"2"
    again = db.txn(checks, commands)
    assert (again.ok, again.failed, again.value) == (False, 1, b"ada")
    assert db.get(f"{key}/n") == b"2"


@pytest.mark.parametrize("mode", [{}, {"read": "local"}, {"max_age": 5}])
def test_list_reads_every_page(proxied, proxy, key, mode):
    keys = [f"{key}/{n}".encode() for n in range(7)]
    proxied.txn([], [Put(k, "v") for k in keys])
    assert [entry.key for entry in proxied.list(key, page_size=3, **mode)] == keys
    assert len(proxy.seen("/v1/kv")) == 3


def test_a_given_idempotency_key_applies_a_write_once(db, key):
    for _ in range(2):
        db.add(key, idempotency_key=key)
    assert db.get(key) == b"1"
    with pytest.raises(NothingHappened, match="idempotencyKeyReused"):
        db.delete(key, idempotency_key=key)


def test_a_key_with_a_ttl_is_one_grant_that_is_never_renewed(db, proxied, proxy, key):
    proxied.put(key, "v", ttl=2)
    until(lambda: db.get(key) is None)
    assert [r.route for r in proxy.requests if r.route != READ] == [GRANT]


def test_a_new_ttl_releases_the_previous_lease(db, proxied, proxy, url, key):
    db.put(key, "a", ttl=7200)
    previous = db.get_entry(key).lease
    # The read beside the grant can come too late to see the previous lease.
    proxy.always = lambda request: request.route == GRANT and until(read_is_done) and None

    def read_is_done():
        return any(request.response for request in proxy.seen(READ))

    proxied.put(key, "b", ttl=7200)
    until(lambda: not lease_exists(url, previous))
    assert db.get(key) == b"b"


@pytest.mark.parametrize("reason", ["leaseLimit", "longLeaseLimit"])
def test_at_the_limit_a_grant_names_the_lease_that_it_replaces(db, proxied, proxy, key, reason):
    db.put(key, "a", ttl=600)
    previous = db.get_entry(key).lease
    proxy.next[GRANT] = [Reply(429, "overloaded", {"reason": reason})]
    proxied.put(key, "b", ttl=600)
    assert [r.body.get("replaces") for r in proxy.seen(GRANT)] == [None, previous]


def test_a_failed_condition_with_a_ttl_leaves_no_lease(db, proxied, proxy, url, key):
    assert db.compare_and_swap(key, None, "a", ttl=600)
    assert proxied.compare_and_swap(key, None, "b", ttl=600).value == b"a"
    proxied.close()
    [lease] = proxy.granted()
    assert not lease_exists(url, lease)


def test_reserve(db, proxied, proxy, key):
    mine = db.reserve(key, "paris")
    assert mine == db.reserve(key, "paris") == Reservation(b"paris", True, mine.version)
    assert proxied.reserve(key, "tokyo") == Reservation(b"paris", False)
    assert not proxy.seen(WRITE)


def test_reserve_without_a_lease_refuses_its_own_leased_key(db, key):
    with db.lease(600) as lease:
        db.reserve(key, "paris", lease=lease)
        with pytest.raises(NothingHappened, match=f"preconditionFailed.*{lease.id}"):
            db.reserve(key, "paris")
    assert db.get(key) is None


def test_reserve_fails_if_it_cannot_read_its_own_key(db, proxied, proxy, key):
    db.reserve(key, "paris")
    proxy.next[READ] = [Reply(403, "forbidden")] * 2
    with pytest.raises(NothingHappened, match="forbidden"):
        proxied.reserve(key, "paris")


@pytest.mark.parametrize("change", ["confirmed", "revoked"])
def test_reserve_follows_a_change_after_its_write(db, proxied, proxy, key, change):
    def change_before_read(request):
        if request.route == READ and request.body["read"] == "linearizable":
            db.put(key, "paris") if change == "confirmed" else lease.revoke()

    with db.lease(600) as lease:
        db.reserve(key, "paris", lease=lease)
        proxy.next[READ], proxy.always = [Reply(403, "forbidden")], change_before_read
        held = proxied.reserve(key, "paris")
    assert held == Reservation(b"paris", True, db.get_entry(key).version)


def test_reserve_with_a_lease_has_growing_tokens(db, key):
    with db.lease(600) as old, db.lease(600) as new:
        first = db.reserve(key, "paris", lease=old)
        assert db.reserve(key, "tokyo", lease=new) == Reservation(b"paris", False)
        assert db.reserve(key, "paris", lease=new).token > first.token
        assert db.reserve(key, "paris", lease=new.id).token is None
    with pytest.raises(NothingHappened, match="leaseNotFound"):
        db.reserve(key, "tokyo", lease=new)


def test_threads_share_a_client(db, key):
    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(lambda _: db.add(key), range(80)))
    assert db.get(key) == b"80"


def test_asyncio(url, key):
    async def main():
        async with AsyncClient([url], timeout=60) as db:
            async with db.watch(key) as watch, db.lease(600) as lease:
                await asyncio.gather(*(db.put(f"{key}/{n}", "v", lease=lease) for n in range(3)))
                entries = [entry async for entry in db.list(key, page_size=2)]
                assert [entry.lease for entry in entries] == [lease.id] * 3
                assert {(await anext(watch)).key for _ in entries} == {e.key for e in entries}
            assert lease.lost.is_set() and not lease.valid
            assert [event async for event in watch] == []
            assert await db.get(f"{key}/0") is None

    asyncio.run(main())


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"endpoints": "http://127.0.0.1:1"}, "list of URLs"),
        ({"endpoints": []}, "at least one"),
        ({"endpoints": ["127.0.0.1:1"]}, "URL like"),
        ({"endpoints": ["http://"]}, "URL like"),
        ({"endpoints": ["http://127.0.0.1:99999"]}, "URL like"),
        ({"endpoints": ["http://127.0.0.1:1,http://127.0.0.1:2"]}, "URL like"),
        ({"endpoints": [7110]}, "URL like"),
        ({"endpoints": ["http://127.0.0.1:1/\r\nsecret:1"]}, "URL like"),
        ({"endpoints": ["http://me:secret@127.0.0.1:1"]}, "URL like"),
        ({"endpoints": ["http://127.0.0.1:1?token=secret"]}, "URL like"),
        ({"timeout": 0}, "above 0"),
        ({"timeout": float("nan")}, "finite"),
        ({"token": "secret\n"}, "newline"),
        ({"token": b"secret"}, "must be a str"),
        ({"ssl_context": False}, "SSLContext"),
    ],
)
def test_bad_options(options, message):
    with pytest.raises((TypeError, ValueError), match=message) as caught:
        Client(**{"endpoints": ["http://127.0.0.1:1"], **options})
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda db: db.put("k", 1), "value must be str or bytes, not int"),
        (lambda db: db.put("k", None), "value must be str or bytes"),
        (lambda db: db.put("k", "v", ttl=5, lease="x"), "either lease or ttl"),
        (lambda db: db.put("k", "v", ttl=5, idempotency_key="x"), "no idempotency_key"),
        (lambda db: db.put("k", "v", ttl="5"), "number of seconds"),
        (lambda db: db.put("k", "v", lease=5), "lease or its id"),
        (lambda db: db.put("k", "v", idempotency_key="a\nb"), "printable ASCII"),
        (lambda db: db.compare_and_swap("k", 3, "v"), "expected value"),
        (lambda db: db.compare_and_swap("k", None, None, ttl=5), "deletes"),
        (lambda db: db.add("k", 1.5), "must be an int"),
        (lambda db: db.get("k", read="stale"), "must be one of"),
        (lambda db: db.get("k", read="local", max_age=1), "either read or max_age"),
        (lambda db: db.txn([Put("k", "v")], []), "list of Check"),
        (lambda db: db.watch(), "prefix or a key"),
        (lambda db: db.watch("k", after="x", start_with_gap=True), "one start"),
        (lambda db: db.lock("k", wait=-1), "not negative"),
        (lambda db: db.elect("k", "epoxy-semaphore:2"), "reserved"),
    ],
)
def test_bad_arguments_send_nothing(proxied, proxy, call, message):
    with pytest.raises((TypeError, ValueError), match=message):
        call(proxied)
    assert not proxy.requests


def test_an_error_can_cross_processes():
    error = pickle.loads(pickle.dumps(OutcomeUnknown("timeout", "late", "why", True)))
    assert (type(error), str(error), error.reason) == (OutcomeUnknown, "timeout: late", "why")
