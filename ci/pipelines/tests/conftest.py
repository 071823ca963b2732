"""Fixtures of the pipeline tests. STOA names a binary with the `kafka` feature, and WEED the SeaweedFS binary."""

import pytest
from s3_proxy import Proxy
from seaweed import BUCKET, SeaweedFS

pytest_plugins = ["apache_kafka", "deployments"]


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
