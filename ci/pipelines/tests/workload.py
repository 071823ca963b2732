"""Numbered records that flow from a topic and a folder into tables without unique keys, and the checks that each arrives once."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pymysql
from harness import eventually

PARTITIONS = 4
# A file with so many rows is written straight to segments.
LARGE_FILE = 5000


def publish(path, lines):
    """Makes a file appear complete."""
    path.with_suffix(".tmp").write_text("".join(f"{line}\n" for line in lines))
    path.with_suffix(".tmp").rename(path)


class Workload:
    """A record is (part, n): the partition and the offset of a message, or the number of a file and of its line."""

    def __init__(self, stoa, kafka):
        self.stoa, self.kafka, self.topic = stoa, kafka, kafka.new_topic(PARTITIONS)
        self.offsets, self.files, self.lock = dict.fromkeys(range(PARTITIONS), 0), {}, threading.Lock()
        # The node that must not be asked.
        self.down = None
        self.confirmed = 0
        for name, source in [("messages", f"KAFKA '{kafka.address}/{self.topic}'"), ("records", f"FS '{stoa.files}/*.tsv'")]:
            stoa.sql(f"CREATE TABLE {name} (part INT NOT NULL, n INT NOT NULL, pad TEXT, SHARD KEY (n))")
            pad = "SET pad = CASE WHEN n >= 20 THEN concat(n % 7, repeat('x', 1000)) END" if name == "records" else ""
            stoa.sql(f"CREATE PIPELINE {name} AS LOAD DATA {source} BATCH_INTERVAL 50 INTO TABLE {name} (part, n) {pad}")
        stoa.sql("START ALL PIPELINES")

    def add_messages(self, count):
        for part, start in self.offsets.items():
            self.kafka.produce(self.topic, [f"{part}\t{n}".encode() for n in range(start, start + count)], part)
            self.offsets[part] += count

    def add_file(self, count):
        with self.lock:
            part = len(self.files)
            self.files[part] = count
            publish(self.stoa.files / f"{part}.tsv", (f"{part}\t{n}" for n in range(count)))

    @contextmanager
    def flowing(self):
        stopped = threading.Event()

        def feed():
            # The rate falls with the backlog, so that a slow machine is not overrun.
            while not stopped.wait(0.05 * (1 + len(self.files) - self.confirmed)):
                self.add_messages(5)
                self.add_file(20)

        with ThreadPoolExecutor(1) as pool:
            feeder = pool.submit(feed)
            try:
                yield
            finally:
                stopped.set()
                feeder.result()

    def query(self, text):
        """Rows as dictionaries. The statement is repeated during a failover."""
        deadline = time.monotonic() + 90
        while True:
            server = next(node.server for node in self.stoa.coordinators if node is not self.down)
            try:
                with server.connect("stoa", ssl_disabled=True) as connection, connection.cursor(pymysql.cursors.DictCursor) as cursor:
                    cursor.execute(text)
                    return list(cursor.fetchall())
            except pymysql.Error:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)

    def stored(self, table):
        """The number of rows by part. Each part must have its first records, once each."""
        rows = self.query(f"SELECT part, count(*) AS total, count(DISTINCT n) AS once, max(n) + 1 AS next FROM {table} GROUP BY part")
        assert [row for row in rows if not row["total"] == row["once"] == row["next"]] == []
        return {row["part"]: row["total"] for row in rows}

    def recorded(self, table):
        """The same according to the pipeline's state."""
        if table == "messages":
            rows = self.query("SELECT source_partition_id AS part, cursor_offset AS total FROM information_schema.pipelines_cursors")
            return {row["part"]: row["total"] for row in rows if row["total"]}
        rows = self.query("SELECT file_name AS name, rows_loaded AS total FROM information_schema.pipelines_files WHERE file_state = 'Loaded'")
        return {int(row["name"].rsplit("/")[-1].removesuffix(".tsv")): row["total"] for row in rows}

    def check(self):
        """The rows lie between two readings of the state, and files are whole."""
        for table in ("messages", "records"):
            before, stored, after = self.recorded(table), self.stored(table), self.recorded(table)
            assert [part for part in before | stored if not before.get(part, 0) <= stored.get(part, 0) <= after.get(part, 0)] == []
        assert stored == {part: self.files[part] for part in stored}
        self.confirmed = len(stored)

    def catch_up(self):
        """Waits for as many rows as there are records by now."""
        with self.lock:
            wanted = {"messages": sum(self.offsets.values()), "records": sum(self.files.values())}

        def behind():
            late = [table for table, count in wanted.items() if self.query(f"SELECT count(*) AS n FROM {table}")[0]["n"] < count]
            time.sleep(0.1 * bool(late))
            return late

        try:
            eventually(behind, [], timeout=90)
        except TimeoutError as error:
            raise AssertionError(self.query("SELECT * FROM information_schema.pipelines")) from error
        self.check()

    def progress(self):
        """Waits for records that do not exist yet. The workload must be flowing."""
        files = len(self.files)
        eventually(lambda: len(self.files) > files + 1)
        self.catch_up()

    def finish(self):
        self.catch_up()
        assert self.stored("messages") == self.recorded("messages") == self.offsets
        assert self.stored("records") == self.recorded("records") == self.files
        totals = self.query("SELECT state AS state, rows_loaded AS total FROM information_schema.pipelines ORDER BY pipeline_name")
        assert totals == [{"state": "Running", "total": sum(parts.values())} for parts in (self.offsets, self.files)]
        assert self.query("SELECT * FROM information_schema.pipelines_errors") == []
