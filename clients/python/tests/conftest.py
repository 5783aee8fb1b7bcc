import json
import os
import subprocess
import uuid
from pathlib import Path

import pytest
from support import Proxy, fetch

from epoxy_kv import Client, _locks


@pytest.fixture(scope="session")
def url():
    if "EPOXY_TEST_URL" in os.environ:
        given = os.environ["EPOXY_TEST_URL"].rstrip("/")
        # Without a server, each test would retry until its timeout.
        assert fetch(given, "/healthz").status == 200
        yield given
        return
    cli = Path(__file__).parents[3] / "cli" / "epoxy.mjs"
    command = ["node", cli, "dev", "--memory", "--port", "0", "--json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
        try:
            yield json.loads(server.stdout.readline())["datacenters"][0]["api"]
        finally:
            server.terminate()


@pytest.fixture(autouse=True)
def quick_close(monkeypatch):
    """Many tests leave a lock to `close`, which would wait for its holder."""
    monkeypatch.setattr(_locks, "STOP_SECONDS_MAX", 0.01)


@pytest.fixture
def db(url):
    with Client([url], timeout=60) as client:
        yield client


@pytest.fixture
def key():
    """A key, and a prefix, that no other test uses."""
    return f"python/{uuid.uuid4().hex}"


@pytest.fixture
def proxy(url):
    with Proxy(url) as started:
        yield started


@pytest.fixture
def second(url):
    with Proxy(url) as started:
        yield started


@pytest.fixture
def proxied(proxy):
    with Client([proxy.url], timeout=60) as client:
        yield client
