"""Fixtures of the lake tests. STOA names the binary, WEED the SeaweedFS binary, and LAKE_TABLES a folder that keeps the written tables."""

import os
import subprocess
import sys
from contextlib import ExitStack, closing
from functools import cache
from pathlib import Path

import pytest
from clients import Session
from harness import Stoa
from histories import History

pytest_plugins = ["deployments", "s3_fixtures"]


@pytest.fixture(scope="session")
def root(tmp_path_factory):
    return Path(os.environ.get("LAKE_TABLES") or tmp_path_factory.mktemp("tables")).resolve()


@pytest.fixture(scope="session")
def written(root):
    """`written(name)` is a finished history. The first one that is missing starts a process that writes all of them."""
    write_all = cache(lambda: subprocess.run([sys.executable, Path(__file__).with_name("tables.py"), root], timeout=3600))

    def written(name):
        if not History(root / name).steps:
            write_all()
        history = History(root / name)
        assert history.steps, f"could not write {name}"
        return history

    return written


@pytest.fixture(scope="module")
def shared(root, tmp_path_factory):
    """`shared(shape)` is a deployment for the whole module, which may read the written tables and all temporary folders."""
    with ExitStack() as stack:

        @cache
        def shared(shape):
            allowed = {"STOA_FILES": f"{root},{tmp_path_factory.getbasetemp()}"}
            stoa = stack.enter_context(closing(Stoa(tmp_path_factory.mktemp(shape), env=allowed)))
            stoa.start_node("serve") if shape == "serve" else stoa.start_cluster(1, 2)
            return stoa

        yield shared


def checked_session(stoa):
    before = stoa.logs().count("panicked")
    with closing(Session(stoa)) as session:
        yield session
    assert stoa.logs().count("panicked") == before, stoa.logs()[-4000:]


@pytest.fixture
def client(shared, shape):
    yield from checked_session(shared(shape))


@pytest.fixture
def server(shared):
    """A session on `stoa serve`, for what does not depend on the deployment."""
    yield from checked_session(shared("serve"))


@pytest.fixture
def cluster(shared):
    yield from checked_session(shared("cluster"))
