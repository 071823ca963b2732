"""A server that the tests of a module share, and pipelines that each have a table of their own."""

import itertools
import json
import os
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


def tab_separated(record):
    return "\t".join("\\N" if value is None else str(value) for value in record)


class Pipeline:
    """A table and a pipeline with the same name. In a `with` block it runs in the background.

    If `source` is None, it reads the files in `folder`. `options` precede INTO TABLE, and `mapping` follows it.
    """

    def __init__(self, stoa, source, columns="id BIGINT", mapping="", options="", kind=""):
        self.stoa, self.columns, self.name = stoa, columns, f"p{next(NUMBERS)}"
        self.folder = stoa.files / self.name
        if source is None:
            self.folder.mkdir()
            source = f"FS '{self.folder}/*'"
        self.sql(f"CREATE {kind} TABLE {self.name} ({columns})")
        self.sql(f"CREATE PIPELINE {self.name} AS LOAD DATA {source} {options} INTO TABLE {self.name} {mapping}")

    def __enter__(self):
        self.sql(f"START PIPELINE {self.name}")
        return self

    def __exit__(self, *_):
        self.sql(f"STOP PIPELINE IF RUNNING {self.name}")

    def sql(self, text):
        return self.stoa.sql(text)

    def write(self, name, content):
        """Adds a file that is old enough to be loaded at once."""
        path = self.folder / name
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        os.utime(path, (1e9, 1e9))
        return self

    def add(self, records, encode=tab_separated):
        """Adds the next numbered file, with one line per record."""
        number = len(os.listdir(self.folder))
        return self.write(f"{number:03}", "".join(encode(record) + "\n" for record in records))

    def run(self):
        self.sql(f"START PIPELINE {self.name} FOREGROUND")
        return self

    def failure(self):
        return self.stoa.error(f"START PIPELINE {self.name} FOREGROUND")

    def rows(self, columns="*", order="1"):
        return self.sql(f"SELECT {columns} FROM {self.name} ORDER BY {order}")

    def ids(self):
        return [row[0] for row in self.rows("id")]

    def view(self, table, columns):
        return self.sql(f"SELECT {columns} FROM information_schema.{table} WHERE pipeline_name = '{self.name}' ORDER BY 1")

    def errors(self, columns="load_data_line_number, column_name, record"):
        return self.view("pipelines_errors", columns)

    def status(self, column):
        return self.view("pipelines", column)[0][0]

    def cursors(self):
        return [row[1] for row in self.view("pipelines_cursors", "source_partition_id, cursor_offset")]

    def wait_for_error(self, part, state):
        def probe():
            ((found, error),) = self.view("pipelines", "state, last_error")
            return found, part if part in (error or "") else error

        eventually(probe, (state, part), timeout=30)
