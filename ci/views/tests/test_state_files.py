"""States are derived data: whatever happens to their files, results stay the same and the states come back."""

import shutil

from events import create_report, rows
from harness import eventually
from session import SMALL, Session

QUERY = "SELECT * FROM report ORDER BY c"


def state_files(stoa):
    return sorted(stoa.directory.rglob("*.state"))


def overwrite(path, data):
    """Keeps the inode, so that a process that has mapped the file sees the change."""
    with path.open("r+b") as file:
        file.write(data)
        file.truncate()


def flip(files):
    for number, path in enumerate(files):
        data = bytearray(path.read_bytes())
        for at in range(len(data) * number // len(files), len(data) * (number + 1) // len(files)):
            data[at] ^= 1
        overwrite(path, data)


def truncate(files):
    for number, path in enumerate(files):
        overwrite(path, path.read_bytes()[: path.stat().st_size * number // len(files)])


def swap(files):
    contents = [path.read_bytes() for path in files]
    for number, path in enumerate(files):
        overwrite(path, contents[number - 1])


def delete(files):
    for folder in {path.parent for path in files}:
        shutil.rmtree(folder)


def prepared(start, shape):
    # A cluster with one leaf has no replicas, so queries read all files.
    stoa = start(shape, env=SMALL | {"STOA_FAILOVER_REFUSED": "120"}, leaves=1)
    session = Session(stoa)
    create_report(session)
    assert len(state_files(stoa)) == session.status("report")["segments"]
    return stoa, session, session.from_states(QUERY)


def test_damage_while_stopped(start, shape):
    stoa, session, expected = prepared(start, shape)
    for damage in (flip, truncate, swap, delete):
        stoa.nodes[-1].kill()
        damage(state_files(stoa))
        stoa.nodes[-1].start()
        session = Session(stoa)
        assert session.sql(QUERY) == expected, damage.__name__
        session.wait_for_states(QUERY)


def test_damage_while_running(start, shape):
    stoa, session, expected = prepared(start, shape)
    files = state_files(stoa)
    for damage in (flip, truncate, swap, delete):
        damage(files)
        assert session.sql(QUERY) == expected, damage.__name__
        session.wait_for_states(QUERY)
        assert session.sql("OPTIMIZE TABLE ev FLUSH", QUERY) == expected
        assert state_files(stoa) == files


def test_outdated_files_are_corrected(start):
    stoa, session, _ = prepared(start, "serve")
    outdated = {path: path.read_bytes() for path in state_files(stoa)}
    expected = session.sql("DELETE FROM ev WHERE u > 950 AND c = 1", "OPTIMIZE TABLE ev FLUSH", QUERY)
    stoa.nodes[0].kill()
    for path, data in outdated.items():
        path.write_bytes(data)
    stoa.nodes[0].start()
    assert Session(stoa).from_states(QUERY) == expected


def test_an_unwritable_folder(start, shape):
    stoa, session, _ = prepared(start, shape)
    folders = {path.parent for path in state_files(stoa)}
    # Permissions would not stop root.
    for folder in folders:
        shutil.rmtree(folder)
        folder.touch()
    session.sql(f"REPLACE INTO ev {rows(range(0, 7000, 7), 1)}", "OPTIMIZE TABLE ev FULL")
    expected = session.compared(QUERY)
    stoa.nodes[-1].restart()
    session = Session(stoa)
    assert session.sql(QUERY) == expected
    assert session.status("report")["coverage"] == 0
    for folder in folders:
        folder.unlink()
    session.wait_for_states(QUERY)


def test_files_go_with_their_segments_and_views(start, shape):
    stoa, session, _ = prepared(start, shape)
    before = set(state_files(stoa))
    session.sql("DELETE FROM ev WHERE c = 1", "OPTIMIZE TABLE ev FULL")
    eventually(lambda: before.intersection(state_files(stoa)), set())
    assert state_files(stoa)
    session.sql("DROP MATERIALIZED VIEW report")
    eventually(lambda: state_files(stoa), [])
