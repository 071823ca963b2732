"""Fixtures of the pipeline tests. STOA names a binary with the `kafka` feature, and WEED the SeaweedFS binary."""

import pytest
from seaweed import BUCKET

pytest_plugins = ["apache_kafka", "deployments", "s3_fixtures"]


@pytest.fixture
def prefix(tmp_path):
    """A `bucket/prefix` of this test's own."""
    return f"{BUCKET}/{tmp_path.name}"
