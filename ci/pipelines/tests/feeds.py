"""A table `t` that the pipeline `p` fills with consecutive integers from a folder."""

import os
import threading
from contextlib import contextmanager

from harness import eventually

# Files between two steps of a test, so that a slow machine does not build up a backlog.
BURST = 10


class Feed:
    def __init__(self, stoa):
        self.stoa, self.rows, self.files, self.limit = stoa, 0, 0, BURST
        self.source = f"AS LOAD DATA FS '{stoa.files}/*.tsv' BATCH_INTERVAL 20"
        # No key, so that duplicates would show.
        stoa.sql("CREATE TABLE t (a INT, b INT, SHARD KEY (a))")
        stoa.sql(f"CREATE PIPELINE p {self.source} INTO TABLE t")

    def write(self, text):
        draft, path = self.stoa.files / "draft", self.stoa.files / f"{self.files:06}.tsv"
        draft.write_text(text)
        os.utime(draft, (1, 1))
        self.files += 1
        return draft.rename(path)

    def add(self):
        self.write("".join(f"{n}\t{-n}\n" for n in range(self.rows, self.rows + 10)))
        self.rows += 10

    def check(self, table="t"):
        """Waits until the table has every row exactly once."""
        eventually(lambda: self.count(table) >= self.rows)
        assert self.stoa.sql(f"SELECT a, b FROM {table} ORDER BY a") == [(n, -n) for n in range(self.rows)]

    def count(self, table="t"):
        return self.stoa.value(f"SELECT count(*) FROM {table}")

    def state(self, database="stoa"):
        return self.stoa.sql("SHOW PIPELINES LIKE 'p'", database)[0][1]

    def failure(self):
        eventually(self.state, "Error")
        return self.stoa.value("SELECT last_error FROM information_schema.pipelines WHERE pipeline_name = 'p'")

    @contextmanager
    def flowing(self):
        """Adds files in the background."""
        done = threading.Event()

        def run():
            while not done.wait(0.03):
                if self.files < self.limit:
                    self.add()

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def advance(self):
        """Waits for another batch."""
        before = self.count()
        self.limit = self.files + BURST
        eventually(lambda: self.count() > before)
        self.limit = self.files + BURST
