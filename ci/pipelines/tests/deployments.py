"""A pytest plugin with fixtures that start a server or a cluster."""

import pytest
from harness import Stoa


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
