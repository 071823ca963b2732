"""Fixtures of the materialized view tests. STOA names the binary."""

from contextlib import closing

import pytest
from harness import Stoa
from session import SMALL, Session

pytest_plugins = ["deployments"]


@pytest.fixture(scope="module", params=["serve", "cluster"])
def shared(request, tmp_path_factory):
    """A deployment for the tests of a module that neither stop nor damage it."""
    with closing(Stoa(tmp_path_factory.mktemp(request.param), env=SMALL)) as stoa:
        if request.param == "serve":
            stoa.start_node("serve")
        else:
            stoa.start_cluster(1, 2)
        yield stoa
    assert "panicked" not in stoa.logs()


@pytest.fixture
def session(shared):
    """A session of `shared`, whose tables and views are dropped afterwards."""
    with closing(Session(shared)) as session:
        yield session
    for (view,) in shared.sql("SELECT view_name FROM information_schema.materialized_views"):
        shared.sql(f"DROP MATERIALIZED VIEW {view}")
    for (table,) in shared.sql("SHOW TABLES"):
        shared.sql(f"DROP TABLE {table}")
