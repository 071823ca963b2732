"""Views and percentile sketches wait for feature level 1, because older nodes cannot read them."""

from contextlib import closing

import pytest
from events import REPORT, TABLE, create_report, rows
from harness import Stoa, eventually
from session import SMALL, Session


@pytest.fixture
def empty(tmp_path):
    """A cluster without databases, which is still at level 0."""
    with closing(Stoa(tmp_path, env=SMALL)) as stoa:
        stoa.start_node("coordinator", "--bootstrap")
        stoa.sql(f"ADD LEAF '{stoa.start_node('leaf').address}'", None)
        yield stoa
    assert "panicked" not in stoa.logs()


@pytest.fixture
def backup(start, empty):
    """The location of another cluster's backup, with a view and an index."""
    location = empty.files / "backups"
    with closing(Session(start("cluster", env=empty.env, leaves=1))) as session:
        create_report(session, 400)
        session.sql("CREATE DATABASE indexed PARTITIONS 1", "CREATE TABLE indexed.t (a INT, INDEX (a))")
        session.sql("CREATE DATABASE audited PARTITIONS 1", "CREATE TABLE audited.t (writer INT DEFAULT (connection_id()))")
        session.sql(*(f"BACKUP DATABASE {name} TO '{location}'" for name in ("stoa", "indexed", "audited")))
    return location


def test_level_0(empty, backup):
    # A stopped node holds the level back, as one of an older release does.
    absent = empty.start_node("leaf")
    for verb in ("ADD", "DETACH"):
        empty.sql(f"{verb} LEAF '{absent.address}'", None)
    absent.kill()
    empty.sql("CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 1", None)
    session = Session(empty)
    session.sql(TABLE, f"INSERT INTO ev {rows(range(1000))}")
    is_exact = "SELECT approx_median(f) = median(f) FROM ev"
    assert session.sql(is_exact) == [(True,)]
    gated = [f"CREATE MATERIALIZED VIEW report AS {REPORT}", f"RESTORE DATABASE stoa AS restored FROM '{backup}'"]
    for statement in gated:
        assert "feature level 1" in empty.error(statement)
    for statement in (f"RESTORE DATABASE audited FROM '{backup}'", f"RESTORE TABLE audited.t AS stoa.audited FROM '{backup}'"):
        assert "feature level 2" in empty.error(statement)
        gated.append(statement)

    absent.start()
    session.sql(f"ATTACH LEAF '{absent.address}'")
    eventually(lambda: session.sql(is_exact), [(False,)])
    session.sql(*gated)
    session.from_states(REPORT)


def test_a_restore_raises_the_level_of_a_new_cluster(empty, backup):
    for name in ("indexed", "stoa"):
        empty.sql(f"RESTORE DATABASE {name} FROM '{backup}'", None)
    Session(empty).wait_for_states(REPORT)
