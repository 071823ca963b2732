"""A pytest plugin with fixtures that start SeaweedFS and a proxy in front of it."""

import pytest
from s3_proxy import Proxy
from seaweed import SeaweedFS


@pytest.fixture(scope="session")
def s3(tmp_path_factory):
    store = SeaweedFS(tmp_path_factory.mktemp("seaweedfs"))
    try:
        store.start()
        yield store
    finally:
        store.kill()


@pytest.fixture
def proxy(s3):
    with Proxy(s3) as server:
        yield server
        server.shutdown()
