"""Fixtures of the archive tests. STOA names the binary, and WEED the SeaweedFS binary."""

import pytest
from bucket import Bucket

pytest_plugins = ["deployments", "s3_fixtures"]


@pytest.fixture(params=["plain", "slow and faulty"])
def bucket(request, s3, proxy, tmp_path):
    return Bucket(s3, proxy, tmp_path.name, is_faulty=request.param != "plain")
