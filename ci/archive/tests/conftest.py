"""Fixtures of the archive tests. STOA names the binary, and WEED the SeaweedFS binary."""

import pytest
from bucket import Bucket
from s3_proxy import Proxy
from seaweed import SeaweedFS

pytest_plugins = ["deployments"]


@pytest.fixture(scope="session")
def s3(tmp_path_factory):
    store = SeaweedFS(tmp_path_factory.mktemp("seaweedfs"))
    try:
        store.start()
        yield store
    finally:
        store.kill()


@pytest.fixture(params=["plain", "slow and faulty"])
def bucket(request, s3, tmp_path):
    with Proxy(s3) as proxy:
        yield Bucket(s3, proxy, tmp_path.name, is_faulty=request.param != "plain")
        proxy.shutdown()
