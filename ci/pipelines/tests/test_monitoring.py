"""The information_schema tables and the metrics of pipelines, also during DDL and outages."""

import http.client
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from brokers import any_cluster
from feeds import Feed
from harness import HOST, eventually, free_port


def test_error_columns(start):
    with any_cluster() as kafka:
        stoa, topic, began = start("serve", kafka.allowed), kafka.new_topic(2), time.time()
        kafka.produce(topic, ["1", "1"], 1)
        stoa.sql("CREATE TABLE u (a INT PRIMARY KEY)")
        stoa.sql(f"CREATE PIPELINE k AS LOAD DATA KAFKA '{kafka.address}/{topic}' SKIP ALL ERRORS INTO TABLE u")
        stoa.sql("START PIPELINE k FOREGROUND")
    cursors = "SELECT source_partition_id, successful_cursor_offset, lag FROM information_schema.pipelines_cursors ORDER BY 1"
    assert stoa.sql(cursors) == [(0, 0, 0), (1, 2, 0)]
    path = Feed(stoa).write("x\t1\n")
    stoa.error("START PIPELINE p FOREGROUND")
    assert stoa.sql(f"""
        SELECT error_type, error_code, batch_source_partition_id FROM information_schema.pipelines_errors
        WHERE error_unix_timestamp BETWEEN {began} AND {time.time()} ORDER BY error_unix_timestamp
    """) == [("Warning", 1062, "1"), ("Error", 1105, str(path))]


def test_queries_survive_ddl(start, shape):
    stoa = start(shape)
    feed = Feed(stoa)
    feed.add()
    stoa.sql("START PIPELINE p FOREGROUND")

    def change():
        for _ in range(25):
            for sql in [f"CREATE PIPELINE q {feed.source} INTO TABLE t", "START PIPELINE p", "DROP PIPELINE q", "STOP PIPELINE p"]:
                stoa.sql(sql)

    def query(value, table, expected):
        while not changes.done():
            assert stoa.value(f"SELECT {value} FROM information_schema.{table}") == expected

    cases = [("sum(rows_loaded)", "pipelines", 10), ("sum(rows_loaded)", "pipelines_files", 10), ("count(*)", "pipelines_errors", 0)]
    with ThreadPoolExecutor() as pool:
        changes = pool.submit(change)
        for task in [changes, *(pool.submit(query, *case) for case in cases)]:
            task.result()


def test_queries_end_while_a_leaf_is_down(start):
    with any_cluster() as kafka:
        stoa = start("cluster", kafka.allowed, {"STOA_RETRY_SECONDS": "3600", "STOA_FAILOVER_SILENT": "5"}, leaves=1)
        Feed(stoa)
        stoa.sql(f"CREATE PIPELINE k AS LOAD DATA KAFKA '{kafka.address}/{kafka.new_topic(1)}' INTO TABLE t")
    stoa.sql("START PIPELINE p")
    with ThreadPoolExecutor() as pool, closing(stoa):
        for fault in (stoa.leaves[0].freeze, stoa.leaves[0].kill):
            fault()
            states = pool.submit(stoa.sql, "SELECT state, batches FROM information_schema.pipelines ORDER BY pipeline_name")
            assert states.result(20) == [("Stopped", None), ("Running", None)]
        for table in ("cursors", "files", "errors"):
            pool.submit(stoa.error, f"SELECT /*+ MAX_EXECUTION_TIME(100) */ * FROM information_schema.pipelines_{table}").result(20)


def test_metrics(start):
    stoa, port = start("cluster", leaves=1), free_port()
    leader = stoa.coordinators[0]

    def scrape(*names):
        with closing(http.client.HTTPConnection(HOST, port, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        values = {name: float(value) for name, value in re.findall(r'^stoa_pipeline_(\w+){database="stoa",pipeline="p"} (.*)', text, re.M)}
        return [values.get(name) for name in names]

    stoa.files /= "missing"
    feed = Feed(stoa)
    stoa.sql("START PIPELINE p")
    leader.env["STOA_METRICS"] = f"{HOST}:{port}"
    leader.restart()
    eventually(lambda: all(scrape("failures_total")))
    assert scrape("running", "failed", "lag") == [1, 0, None]
    stoa.files.mkdir()
    feed.write("1\t1\nx\t2\n3\t3\n")
    eventually(lambda: scrape("running", "failed", "lag", "rows_total"), [0, 1, 1, 0])
    stoa.sql("ALTER PIPELINE p SET STOP_ON_ERROR OFF")
    stoa.sql("START PIPELINE p")
    eventually(lambda: scrape("lag", "batches_total", "rows_total", "bytes_total", "rejected_total"), [0, 1, 2, 12, 1])
    stoa.leaves[0].kill()
    leader.restart()
    eventually(lambda: scrape("running", "rows_total"), [1, None])
    stoa.leaves[0].start()
    eventually(lambda: scrape("rows_total"), [2])
    stoa.sql("DROP PIPELINE p")
    eventually(lambda: scrape("running", "rows_total"), [None, None])
