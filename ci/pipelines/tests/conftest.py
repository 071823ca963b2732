"""Fixtures of the pipeline tests. STOA names a binary with the `kafka` feature, and WEED the SeaweedFS binary."""

import pytest
from harness import Stoa
from s3_proxy import Proxy
from seaweed import BUCKET, SeaweedFS


@pytest.fixture
def start(tmp_path):
    """`start(shape, sources)` starts a "serve" or a "cluster" for this test, with `sources` as its allow-list."""
    started = []

    def start(shape="serve", sources=(), env=None, coordinators=1, leaves=2):
        stoa = Stoa(tmp_path / f"stoa{len(started)}", sources, env)
        started.append(stoa)
        if shape == "serve":
            stoa.start_node("serve")
        else:
            stoa.start_cluster(coordinators, leaves)
        return stoa

    yield start
    for stoa in started:
        stoa.close()
    logs = "".join(stoa.logs() for stoa in started)
    # pytest shows this if the test has failed.
    print(logs[-8000:])
    assert "panicked" not in logs


@pytest.fixture(params=["serve", "cluster"])
def shape(request):
    return request.param


@pytest.fixture(scope="session")
def s3(tmp_path_factory):
    store = SeaweedFS(tmp_path_factory.mktemp("seaweedfs"))
    try:
        store.start()
        yield store
    finally:
        store.kill()


@pytest.fixture
def prefix(tmp_path):
    """A `bucket/prefix` of this test's own."""
    return f"{BUCKET}/{tmp_path.name}"


@pytest.fixture
def proxy(s3):
    with Proxy(s3) as server:
        yield server
        server.shutdown()
