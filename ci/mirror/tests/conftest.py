"""Fixtures of the mirror tests. STOA names the binary, and NEWEST_POSTGRESQL the programs of a second PostgreSQL version."""

import os
from contextlib import closing
from pathlib import Path

import pytest
from postgres import postgresql, system_programs
from sources import Source

pytest_plugins = ["deployments"]


@pytest.fixture(scope="session", params=["system", "newest"])
def programs(request):
    return system_programs() if request.param == "system" else Path(os.environ["NEWEST_POSTGRESQL"])


@pytest.fixture(scope="session")
def shared_server(programs):
    with postgresql(programs) as server:
        yield server


@pytest.fixture
def source(shared_server):
    """An empty database on a server that other tests use too."""
    with closing(Source(shared_server)) as database:
        yield database


@pytest.fixture
def own_source(programs):
    with postgresql(programs) as server:
        yield Source(server)


@pytest.fixture
def mirror(source, start, shape):
    return source.mirror(start(shape, [source.allowed]))


@pytest.fixture
def single(source, start):
    """A mirror on `stoa serve`, for what does not depend on the deployment."""
    return source.mirror(start("serve", [source.allowed]))
