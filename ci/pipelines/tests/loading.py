"""A server that the tests of a module share, and pipelines that each have a table of their own."""

import itertools
import json
from contextlib import contextmanager

from harness import Stoa, eventually
from pymysql.converters import escape_string

NUMBERS = itertools.count()


@contextmanager
def serving(directory, sources):
    stoa = Stoa(directory, sources)
    try:
        stoa.start_node("serve")
        yield stoa
    finally:
        stoa.close()
    assert "panicked" not in stoa.logs()


def literal(value):
    """A value as JSON in an SQL string."""
    return f"'{escape_string(json.dumps(value))}'"


def lines(numbers):
    return [str(number).encode() for number in numbers]


class Pipeline:
    """In a `with` block it runs in the background."""

    def __init__(self, stoa, source, columns="id BIGINT", mapping=""):
        self.stoa, self.name = stoa, f"p{next(NUMBERS)}"
        stoa.sql(f"CREATE TABLE {self.name} ({columns})")
        stoa.sql(f"CREATE PIPELINE {self.name} AS LOAD DATA {source} INTO TABLE {self.name} {mapping}")

    def __enter__(self):
        self.stoa.sql(f"START PIPELINE {self.name}")
        return self

    def __exit__(self, *_):
        self.stoa.sql(f"STOP PIPELINE IF RUNNING {self.name}")

    def run(self):
        self.stoa.sql(f"START PIPELINE {self.name} FOREGROUND")
        return self

    def failure(self):
        return self.stoa.error(f"START PIPELINE {self.name} FOREGROUND")

    def rows(self, columns="*"):
        return self.stoa.sql(f"SELECT {columns} FROM {self.name} ORDER BY id")

    def ids(self):
        return [row[0] for row in self.rows("id")]

    def view(self, table, columns):
        return self.stoa.sql(f"SELECT {columns} FROM information_schema.{table} WHERE pipeline_name = '{self.name}' ORDER BY 1")

    def status(self, column):
        return self.view("pipelines", column)[0][0]

    def cursors(self):
        return [row[1] for row in self.view("pipelines_cursors", "source_partition_id, cursor_offset")]

    def wait_for_error(self, part, state):
        def probe():
            ((found, error),) = self.view("pipelines", "state, last_error")
            return found, part if part in (error or "") else error

        eventually(probe, (state, part), timeout=30)
