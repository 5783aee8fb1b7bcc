import asyncio
import gc
import os
import signal
import subprocess
import sys
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import ACQUIRE, LOCK, WRITE, until, unused_url

import epoxy_kv
from epoxy_kv import AsyncClient, Client, NothingHappened, OutcomeUnknown


def start(script, *arguments):
    prelude = "import asyncio, os, sys, epoxy_kv\nurl, key = sys.argv[1:]\n"
    command = [sys.executable, "-c", prelude + textwrap.dedent(script), *arguments]
    env = os.environ | {"PYTHONPATH": str(Path(epoxy_kv.__file__).parents[1])}
    return subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True)


def finish(process):
    with process:
        try:
            errors = process.communicate(timeout=120)[1]
        finally:
            process.kill()
    assert process.returncode == 0, errors


def test_close_leaves_no_thread_connection_or_lock(db, proxy, key):
    def threads():
        return {t for t in threading.enumerate() if "process_request" not in t.name}

    before = threads()
    with Client([unused_url(), proxy.url.replace("127.0.0.1", "localhost")], timeout=60) as client:
        lock = client.lock(key, ttl=600)
        client.watch(key)
        next(client.list(key, page_size=1))
    assert threads() <= before
    assert db.get(key) is None and lock.lost.is_set() and not lock.release()
    until(lambda: not proxy.connections)
    client.close()
    with pytest.raises(NothingHappened, match="closed"):
        client.get(key)


def test_close_leaves_no_task(proxy, key):
    async def main():
        async with AsyncClient([unused_url(), proxy.url], timeout=60) as db:
            await db.lock(key, ttl=600)
            await db.watch(key)
            await db.cache(key)
            await db.register(f"{key}/worker", "v")
            await db.put(f"{key}/ttl", "v", ttl=5)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())
    until(lambda: not proxy.connections)


def test_close_ends_the_calls_of_other_threads(db, proxied, proxy, key):
    proxy.next[WRITE] = ["hang"]
    with db.lock(key, ttl=600), ThreadPoolExecutor() as pool:
        waiter, writer = pool.submit(proxied.lock, key), pool.submit(proxied.add, f"{key}/n")
        until(lambda: proxy.seen(ACQUIRE) and proxy.seen(WRITE))
        proxied.close()
        errors = [(type(f.exception()), f.exception().code) for f in (waiter, writer)]
    assert errors == [(NothingHappened, "closed"), (OutcomeUnknown, "closed")]


def test_a_dropped_client_warns_and_ends_its_thread(url, key):
    client = Client([url], timeout=60)
    client.get(key)
    thread = client._thread
    with pytest.warns(ResourceWarning, match="dropped unclosed"):
        del client
        until(lambda: gc.collect() >= 0 and not thread.is_alive())


def test_a_dropped_client_keeps_its_lock(url, key):
    script = """
        import gc, warnings
        with warnings.catch_warnings(record=True, action="always") as caught:
            lock = epoxy_kv.Client([url], timeout=60).lock(key, ttl=600)._lease
            while not caught:
                gc.collect()
        assert not lock._lost_for_threads.wait(0.2)
    """
    finish(start(script, url, key))


def test_a_client_warns_under_gevent(url, key):
    script = """
        import warnings
        from gevent import monkey
        warnings.simplefilter("error", RuntimeWarning)
        epoxy_kv.Client([url]).close()
        monkey.patch_all(ssl=False)
        try:
            epoxy_kv.Client([url])
            sys.exit("no warning")
        except RuntimeWarning as warning:
            assert "gevent" in str(warning)
    """
    finish(start(script, url, key))


def test_a_client_serves_one_event_loop():
    db = AsyncClient([unused_url()], timeout=0.05)
    with pytest.raises(NothingHappened):
        asyncio.run(db.get("k"))
    with pytest.raises(RuntimeError, match="another event loop"):
        asyncio.run(db.get("k"))


def test_an_open_client_does_not_block_the_exit(url, key):
    calls = "db.lock(key); db.watch(key); db.cache(key); db.register(key + '/worker', 'v')"
    finish(start(f"db = epoxy_kv.Client([url], timeout=60); {calls}", url, key))


def test_a_client_works_after_the_main_thread_has_ended(db, url, key):
    script = """
        import atexit, threading
        db = epoxy_kv.Client([url], timeout=60)
        atexit.register(db.close)

        def work():
            threading.main_thread().join()
            db.lock(key, ttl=600)
            db.put(key + "/done", "v")

        threading.Thread(target=work).start()
    """
    # Unlike an address, a name is resolved on another thread.
    finish(start(script, url.replace("127.0.0.1", "localhost"), key))
    assert [entry.key[-5:] for entry in db.list(key, read="linearizable")] == [b"/done"]


def test_a_keyboard_interrupt_leaves_no_lock(proxy, key):
    script = """
        import signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        db = epoxy_kv.Client([url], timeout=600)
        try:
            db.lock(key, ttl=600)
            sys.exit("not interrupted")
        except KeyboardInterrupt:
            db.lock(key, wait=100)
    """
    proxy.next[LOCK] = ["hang"]
    process = start(script, proxy.url, key)
    until(proxy.granted)
    process.send_signal(signal.SIGINT)
    finish(process)


def test_a_forked_child_leaves_its_parents_lock_alone(proxy, key):
    script = """
        with epoxy_kv.Client([url], timeout=60) as db, db.lock(key, ttl=600) as lock:
            watch = db.watch(key)
            if os.fork() == 0:
                assert not lock.valid and lock.lost.wait()
                for call in (lambda: db.get(key), lambda: next(watch)):
                    try:
                        call()
                        sys.exit("an inherited client worked")
                    except RuntimeError as error:
                        assert "fork" in str(error)
                with epoxy_kv.Client([url], timeout=60) as own:
                    own.put(key + "/child", "v")
                watch.close()
                sys.exit()
            assert os.wait()[1] == 0
            assert lock.valid and db.get_entry(key).lease == lock.id
            db.put(key + "/parent", "v")
            assert [next(watch).key[-6:] for _ in range(2)] == [b"/child", b"parent"]
    """
    finish(start(script, proxy.url, key))
    assert len(proxy.seen("/revoke")) == 1


def test_a_forked_child_has_neither_the_cache_nor_the_registration(url, key):
    script = """
        with epoxy_kv.Client([url], timeout=60) as db:
            with db.register(key, "v", ttl=600), db.cache(key) as cache:
                if os.fork() == 0:
                    try:
                        cache.get(key)
                    except RuntimeError:
                        sys.exit()
                    sys.exit("an inherited cache worked")
                assert os.wait()[1] == 0 and db.get(key) == cache.get(key) == b"v"
    """
    finish(start(script, url, key))


def test_a_forked_child_cannot_use_an_async_client(proxy, key):
    script = """
        import multiprocessing

        async def child(db, lock):
            assert not lock.valid and await lock.lost.wait() and not await lock.release()
            await db.close()
            [error] = await asyncio.gather(db.get(key), return_exceptions=True)
            assert "fork" in str(error)

        async def main():
            async with epoxy_kv.AsyncClient([url], timeout=60) as db, db.lock(key, ttl=600) as lock:
                context = multiprocessing.get_context("fork")
                process = context.Process(target=lambda: asyncio.run(child(db, lock)))
                process.start()
                process.join()
                assert process.exitcode == 0 and (await db.get_entry(key)).lease == lock.id

        asyncio.run(main())
    """
    finish(start(script, proxy.url, key))
    assert len(proxy.seen("/revoke")) == 1


def test_a_program_of_0_7_0_still_works(url, key):
    finish(start(Path(__file__).with_name("program_of_0_7_0.py").read_text(), url, key))
