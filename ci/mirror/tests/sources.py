"""A PostgreSQL database, and a mirror of it that can be compared with it."""

import itertools
import json
from contextlib import suppress

import psycopg
from harness import HOST, eventually

PASSWORD = "s3cret \u00e9"
NUMBERS = itertools.count()


class Source:
    """A database that belongs to the role `mirror`, which is no superuser."""

    def __init__(self, server):
        self.server, self.name = server, f"shop{next(NUMBERS)}"
        if not server.sql("SELECT 1 FROM pg_roles WHERE rolname = 'mirror'"):
            server.sql(f"CREATE ROLE mirror LOGIN REPLICATION PASSWORD '{PASSWORD}'")
        server.sql(f"CREATE DATABASE {self.name} OWNER mirror")

    @property
    def allowed(self):
        return f"postgres://{HOST}:{self.server.port}"

    def connect(self, user="mirror"):
        options = "-c DateStyle=ISO -c extra_float_digits=1 -c TimeZone=UTC -c IntervalStyle=postgres -c bytea_output=hex"
        return psycopg.connect(host=HOST, port=self.server.port, dbname=self.name, user=user, password=PASSWORD, autocommit=True, options=options)

    def sql(self, *texts, user="mirror"):
        """Runs each text as a transaction, and returns the rows of the last."""
        with self.connect(user) as connection:
            cursor = [connection.execute(text) for text in texts][-1]
            return cursor.fetchall() if cursor.description else None

    def slots(self, columns="slot_name"):
        return self.sql(f"SELECT {columns} FROM pg_replication_slots WHERE database = current_database()")

    def mirror(self, stoa, database="stoa"):
        return Mirror(self, stoa, database)

    def close(self):
        def is_free():
            with suppress(psycopg.errors.ObjectInUse, psycopg.errors.UndefinedObject):
                return not self.slots("pg_drop_replication_slot(slot_name)")

        self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'stoa'", user="postgres")
        eventually(is_free)


class Mirror:
    """The pipeline `m`."""

    def __init__(self, source, stoa, database):
        self.source, self.stoa, self.database = source, stoa, database

    def sql(self, text):
        return self.stoa.sql(text, self.database)

    def statement(self, host=HOST, password=PASSWORD, **config):
        credentials = json.dumps({"user": "mirror", "password": password}, ensure_ascii=False)
        location = f"{host}:{self.source.server.port}/{self.source.name}"
        return f"CREATE PIPELINE m AS LOAD DATA POSTGRES '{location}' CONFIG '{json.dumps(config)}' CREDENTIALS '{credentials}' INTO TABLES"

    def start(self, **config):
        self.sql(self.statement(**config))
        self.resume()

    def resume(self):
        self.sql("START PIPELINE m")
        self.sync()

    def sync(self, timeout=30):
        self.sql(f"SYNC PIPELINE m TIMEOUT {timeout}")

    def status(self, columns):
        return self.sql(f"SELECT {columns} FROM information_schema.PIPELINES WHERE database_name = '{self.database}'")[0]

    def tables(self, column="phase"):
        return dict(self.sql(f"SELECT table_name, {column} FROM information_schema.PIPELINES_TABLES WHERE database_name = '{self.database}'"))

    def warnings(self):
        return " ".join(message for (message,) in self.sql("SELECT error_message FROM information_schema.PIPELINES_ERRORS"))

    def failure(self):
        """Waits for the error that stops it."""
        eventually(lambda: self.status("state"), ("Error",), timeout=20)
        return self.status("last_error")[0]

    def check(self, *tables, columns="*"):
        """The tables equal the source's after a SYNC."""
        self.sync()
        for table in tables:
            query = f"SELECT {columns} FROM {table}"
            assert sorted(self.sql(query), key=repr) == sorted(self.source.sql(query), key=repr), table
