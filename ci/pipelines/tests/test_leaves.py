"""Batches that leaves read give the same tables and errors as those of a single server, and the coordinator takes over when they cannot."""

import random
from contextlib import closing

import pytest
from brokers import any_cluster
from harness import Stoa
from workload import publish


@pytest.fixture(scope="module")
def kafka():
    with any_cluster() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, kafka):
    with closing(Stoa(tmp_path_factory.mktemp("cluster"), kafka.allowed)) as stoa:
        stoa.start_cluster(1, 3)
        yield stoa
    assert "panicked" not in stoa.logs()


@pytest.fixture(scope="module")
def server(tmp_path_factory, kafka, cluster):
    with closing(Stoa(tmp_path_factory.mktemp("server"), kafka.allowed, {"STOA_FILES": str(cluster.files)})) as stoa:
        stoa.start_node("serve")
        yield stoa


def lines(rows):
    return ["\t".join(map(str, row)) for row in rows]


def folder(stoa, name, slices):
    for number, rows in enumerate(slices):
        publish(stoa.files / f"{name}-{number:03}.tsv", lines(rows))
    return f"FS '{stoa.files}/{name}-*.tsv'"


def topic(kafka, slices):
    name = kafka.new_topic(len(slices))
    for partition, rows in enumerate(slices):
        kafka.produce(name, lines(rows), partition)
    return f"KAFKA '{kafka.address}/{name}'"


def create(stoa, columns, source, clauses="INTO TABLE t", kind=""):
    stoa.sql("DROP PIPELINE IF EXISTS p")
    stoa.sql("DROP TABLE IF EXISTS t")
    stoa.sql(f"CREATE {kind} TABLE t ({columns})")
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA {source} {clauses}")


def load(stoa, *definition, **options):
    """Returns who read the last batch."""
    create(stoa, *definition, **options)
    stoa.sql("START PIPELINE p FOREGROUND")
    return stoa.value("SELECT last_batch_reader FROM information_schema.pipelines")


@pytest.mark.parametrize("kind", ["files", "kafka"])
def test_versions_of_a_key_apply_in_order(cluster, server, kafka, kind):
    rng = random.Random(1)
    # The first slice is the last to finish, and fills several chunks.
    slices = [[(rng.randrange(3000), rng.randrange(1000)) for _ in range(size)] for size in (12_000, 900, 10, 4000, 3000, 50)]
    source = folder(cluster, "versions", slices) if kind == "files" else topic(kafka, slices)
    for clauses, combine in [
        ("REPLACE INTO TABLE t (k, v) SET pad = lpad(v, 600, 'x')", lambda _, new: new),
        ("IGNORE INTO TABLE t (k, v)", lambda old, _: old),
        ("INTO TABLE t (k, v) ON DUPLICATE KEY UPDATE v = (v * 31 + VALUES(v)) % 1000003", lambda old, new: (old * 31 + new) % 1000003),
    ]:
        expected = {}
        for key, value in (row for rows in slices for row in rows):
            expected[key] = combine(expected[key], value) if key in expected else value
        for stoa, reader in [(cluster, "leaves"), (server, "session")]:
            assert load(stoa, "k INT PRIMARY KEY, v BIGINT, pad TEXT", source, clauses) == reader
            assert stoa.sql("SELECT k, v FROM t ORDER BY k") == sorted(expected.items()), clauses


def test_errors_are_those_of_a_server(cluster, server):
    slices = [[(n, {150: "x", 420: -1, 599: "\\N"}.get(n, n)) for n in range(start, start + 100)] for start in range(0, 600, 100)]
    columns, source = "k INT, v INT NOT NULL CHECK (v >= 0), twice BIGINT AS (v * 2) STORED, SHARD KEY (k)", folder(cluster, "bad", slices)
    repeated, outcomes = folder(cluster, "repeated", [[(1,), (2,)], [(3,), (1,)]]), []
    for stoa, reader in [(cluster, "leaves"), (server, "session")]:
        create(stoa, "k INT PRIMARY KEY", repeated)
        assert "repeated-001.tsv', line 2" in stoa.error("START PIPELINE p FOREGROUND")
        create(stoa, columns, source, "INTO TABLE t (k, v)")
        message = stoa.error("START PIPELINE p FOREGROUND")
        assert "bad-001.tsv', line 51, column 'v'" in message
        assert stoa.value("SELECT count(*) FROM t") == 0
        assert load(stoa, columns, source, "SKIP ALL ERRORS INTO TABLE t (k, v) WHERE k >= 10") == reader
        assert stoa.sql("SELECT * FROM t ORDER BY k") == [(n, n, 2 * n) for n in range(10, 600) if n not in (150, 420, 599)]
        assert stoa.sql("SELECT rows_loaded, rows_rejected, rows_filtered FROM information_schema.pipelines") == [(587, 3, 10)]
        fields = "error_id, error_kind, file_name, load_data_line_number, column_name, error_message, record"
        outcomes.append((message, stoa.sql(f"SELECT {fields} FROM information_schema.pipelines_errors ORDER BY error_id")))
    assert outcomes[0] == outcomes[1]


def test_ids_follow_the_files(cluster):
    columns = "id BIGINT AUTO_INCREMENT PRIMARY KEY, n INT"
    source = folder(cluster, "ids", [[(n,) for n in range(start, start + 100)] for start in range(0, 600, 100)])
    assert load(cluster, columns, source, "INTO TABLE t (n)") == "leaves"
    assert cluster.sql("SELECT * FROM t ORDER BY id") == [(n + 1, n) for n in range(600)]
    # On a leaf, rows with ids could overtake those that wait for theirs.
    assert load(cluster, columns, folder(cluster, "mixed", [[(5, 1), ("\\N", 2)], [(5, 3)]]), "REPLACE INTO TABLE t") == "session"
    assert cluster.sql("SELECT * FROM t ORDER BY id") == [(5, 3), (6, 2)]


def test_only_large_batches_become_segments(cluster):
    for count, segments in [(1000, 0), (6000, 4)]:
        source = folder(cluster, f"size{count}", [[(n, "x" * 1000) for n in range(count)]])
        assert load(cluster, "n INT, pad TEXT, SHARD KEY (n)", source) == "leaves"
        assert cluster.value("SELECT count(segment_id) FROM information_schema.stored_segments WHERE table_name = 't'") == segments


def test_one_reader_spreads_rows_without_a_shard_key(cluster):
    assert load(cluster, "n INT", folder(cluster, "keyless", [[(n,) for n in range(1_000_000)]])) == "leaves"
    assert cluster.sql("SELECT count(*), sum(n) FROM t") == [(1_000_000, sum(range(1_000_000)))]
    cluster.sql("OPTIMIZE TABLE t FLUSH")
    assert cluster.value("SELECT count(DISTINCT port) FROM information_schema.stored_segments WHERE table_name = 't'") > 1


def test_the_coordinator_takes_over(start, kafka):
    stoa, slices = start("cluster", kafka.allowed, {"STOA_FAILOVER_REFUSED": "120"}), [[(n,)] for n in range(4)]
    sources = [folder(stoa, "all", slices), topic(kafka, slices)]
    assert load(stoa, "n INT PRIMARY KEY", sources[0], kind="REFERENCE") == "session"
    assert stoa.value("SELECT count(*) FROM t") == 4
    # The other leaf still reads its share, and those rows must be discarded.
    del stoa.leaves[1].env["STOA_FILES"], stoa.leaves[1].env["STOA_PIPELINE_SOURCES"]
    stoa.leaves[1].restart()
    for source in sources:
        assert load(stoa, "n INT, SHARD KEY (n)", source) == "session"
        assert stoa.sql("SELECT n FROM t ORDER BY n") == [(n,) for n in range(4)]
