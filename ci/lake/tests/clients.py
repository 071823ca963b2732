"""Sessions with `native_types` whose results are text: one on a server or cluster, and one in `stoa sql`."""

import subprocess

import pymysql
import pytest
from assertions import parse_json
from harness import STOA, environment

SETUP = "SET native_types = ON"


class Session:
    def __init__(self, stoa, **options):
        self.stoa = stoa
        self.connection = stoa.server.connect("stoa", ssl_disabled=True, conv=pymysql.converters.encoders, read_timeout=120, **options)
        self.query(SETUP)

    def query(self, text):
        """The column names and the rows."""
        with self.connection.cursor() as cursor:
            try:
                cursor.execute(text)
            except pymysql.Error as error:
                error.add_note(text)
                raise
            return [column[0] for column in cursor.description or ()], list(cursor.fetchall())

    def column(self, text):
        return [row[0] for row in self.query(text)[1]]

    def error(self, text):
        """The message of a statement that must fail."""
        with pytest.raises(pymysql.Error) as failure:
            self.query(text)
        # A lost connection is not a refusal.
        self.query("SELECT 1")
        return failure.value.args[1]

    def close(self):
        self.connection.close()


class Embedded:
    def __init__(self, directory):
        self.directory = directory

    def query(self, text):
        """The column names and the rows. There must be a row."""
        command = [STOA, "sql", "--data", "data", "--format", "json", "-c", f"{SETUP}; {text}"]
        done = subprocess.run(command, cwd=self.directory, env=environment(self.directory), capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, f"{text}\n{done.stderr}"
        rows = parse_json(done.stdout)
        return list(rows[0]), [tuple(row.values()) for row in rows]
