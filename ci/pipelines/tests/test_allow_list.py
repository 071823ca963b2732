"""The operator's allow-list: --files and --pipeline-sources."""

import json
import subprocess

from harness import HOST, STOA, environment, eventually
from seaweed import BUCKET, location

TABLE = "CREATE TABLE t (id INT)"


def create(source):
    return f"CREATE PIPELINE p AS LOAD DATA {source} BATCH_INTERVAL 50 INTO TABLE t"


def run(directory, *arguments):
    return subprocess.run([STOA, *arguments], cwd=directory, env=environment(directory), capture_output=True, text=True, timeout=120)


def test_unlisted_sources_are_refused_without_a_request(start, shape, s3, proxy, prefix, tmp_path):
    broker = f"{HOST}:{proxy.server_port}"
    stoa = start(shape, [f"s3://{prefix}/open", s3.endpoint, f"kafka://{broker}/open"])
    stoa.sql(TABLE)
    (stoa.files / "link").symlink_to(tmp_path)
    for path in [tmp_path, "../*", "link/*", f"{stoa.files}2", f"{stoa.files}*/a"]:
        assert "--files" in stoa.error(create(f"FS '{path}'"))
    sources = [location(path, s3.endpoint) for path in ("other", BUCKET, f"{prefix}/opened", f"{prefix}/*/a")]
    for source in [*sources, location(f"{prefix}/open/", proxy.endpoint), f"KAFKA '{broker}/closed'"]:
        assert "--pipeline-sources" in stoa.error(create(source))
    assert "--pipeline-sources" in stoa.error(create(f"KAFKA '{broker}/open'") + f" FORMAT AVRO SCHEMA REGISTRY '{proxy.endpoint}'")
    assert not proxy.requests
    s3.put(f"{prefix}/open/a", "1\n")
    s3.put(f"{prefix}/opened/a", "2\n")
    stoa.sql(create(location(f"{prefix}/open", s3.endpoint)))
    stoa.sql("START PIPELINE p FOREGROUND")
    assert stoa.sql("SELECT id FROM t") == [(1,)]


def test_a_running_pipeline_stops_when_its_entry_is_removed(start, s3, prefix, tmp_path):
    stoa = start("serve", [f"s3://{BUCKET}", s3.endpoint])
    for statement in [TABLE, create(location(f"{prefix}/", s3.endpoint)), "START PIPELINE p"]:
        stoa.sql(statement)
    (node,) = stoa.nodes
    node.kill()
    s3.put(f"{prefix}/a", "1\n")
    entries = node.env.pop("STOA_PIPELINE_SOURCES").split(",")
    node.start()
    eventually(lambda: stoa.value("SELECT state FROM information_schema.pipelines"), "Error")
    assert "--pipeline-sources" in stoa.error("TEST PIPELINE p")
    assert stoa.sql("SELECT id FROM t") == []
    (tmp_path / "stoa.toml").write_text(f"pipeline-sources = {json.dumps(entries)}\n")
    node.command += ["--config", str(tmp_path / "stoa.toml")]
    node.restart()
    stoa.sql("START PIPELINE p")
    eventually(lambda: stoa.sql("SELECT id FROM t"), [(1,)])


def test_a_leaf_follows_its_own_list(start, s3, prefix):
    stoa = start("cluster", [f"s3://{BUCKET}", s3.endpoint], leaves=1)
    del stoa.leaves[0].env["STOA_PIPELINE_SOURCES"]
    stoa.leaves[0].restart()
    s3.put(f"{prefix}/a", "1\n")
    for statement in [TABLE, create(location(f"{prefix}/", s3.endpoint)), "START PIPELINE p"]:
        stoa.sql(statement)
    eventually(lambda: stoa.sql("SELECT rows_loaded, last_batch_reader FROM information_schema.pipelines"), [(1, "session")])


def test_a_local_cluster_passes_the_list_to_its_nodes(s3, prefix, tmp_path):
    s3.put(f"{prefix}/a", "1\n")
    try:
        started = run(tmp_path, "cluster", "start", "--dir=cluster", "--leaves=1", f"--pipeline-sources=s3://{BUCKET},{s3.endpoint}")
        assert started.returncode == 0, started.stderr
        record = json.loads((tmp_path / "cluster/cluster.json").read_text())
        script = f"{TABLE}; {create(location(f'{prefix}/', s3.endpoint))}; START PIPELINE p FOREGROUND; "
        script += "SELECT rows_loaded, last_batch_reader FROM information_schema.pipelines"
        result = run(tmp_path, "sql", "--connect", record["nodes"][0]["address"], "--secret", record["secret"], "--format=csv", "-c", script)
        assert result.stdout.endswith("1,leaves\n"), result
    finally:
        run(tmp_path, "cluster", "stop", "--dir=cluster")


def test_the_owner_of_a_directory_needs_no_list(s3, prefix, tmp_path):
    s3.put(f"{prefix}/a", "7\n")
    script = f"{TABLE}; {create(location(f'{prefix}/', s3.endpoint))}; START PIPELINE p FOREGROUND; SELECT id FROM t"
    assert run(tmp_path, "sql", "--format=csv", "-c", script).stdout.endswith("id\n7\n")
