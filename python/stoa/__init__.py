"""Stoa in Python: a fast SQL engine in the process, over its own tables, files and DataFrames.

>>> import stoa
>>> stoa.sql("SELECT 1 + 1 AS two").fetchone()
(2,)
"""

from __future__ import annotations

import datetime
import os
import time
from urllib.parse import parse_qsl, unquote, urlsplit

from ._connection import Connection, Cursor, Parameters
from ._errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,
)
from ._fetching import family
from ._result import Result
from ._stoa import Session, __version__

apilevel = "2.0"
threadsafety = 2
paramstyle = "qmark"

_MEMORY = ":memory:"
_SCHEME = "stoa://"


def connect(
    database: str | os.PathLike[str] = _MEMORY,
    read_only: bool = False,
    *,
    user: str | None = None,
    password: str | None = None,
    secret: str | None = None,
    tls_ca: str | os.PathLike[str] | None = None,
    threads: int | None = None,
    memory_limit: int | None = None,
    native_types: bool | None = None,
) -> Connection:
    """Opens a data directory, which other processes may have open too; without one, a database in memory.

    `stoa://user:password@host:port/database` is a cluster; more coordinators follow the first one, with commas between them. `secret`
    and `tls_ca` are those of the cluster. `threads` and `memory_limit`, in bytes, are what a data directory may use.
    `native_types` sets the session variable: lists, structs, maps, UUIDs and time zones keep their types.
    """
    name = os.fspath(database)
    if name.startswith(_SCHEME):
        return Connection(_cluster(name, read_only, user, password, secret, tls_ca, native_types))
    return Connection(Session.directory(None if name == _MEMORY else name, read_only, threads, memory_limit, native_types))


def _cluster(
    url: str,
    read_only: bool,
    user: str | None,
    password: str | None,
    secret: str | None,
    tls_ca: str | os.PathLike[str] | None,
    native_types: bool | None,
) -> Session:
    """What the URL does not have comes from the variables that `stoa sql` reads too."""
    parts = urlsplit(url)
    login, _, hosts = parts.netloc.rpartition("@")
    named, _, secret_word = login.partition(":")
    options = dict(parse_qsl(parts.query))
    if unknown := set(options) - {"secret", "tls_ca"}:
        raise InterfaceError(f"{url.partition('?')[0]} has no option {min(unknown)!r}: valid options are secret and tls_ca")
    environment = os.environ.get
    return Session.cluster(
        hosts.split(","),
        user or unquote(named) or environment("STOA_USER", "root"),
        password or unquote(secret_word) or environment("STOA_PASSWORD", ""),
        unquote(parts.path.strip("/")) or environment("STOA_DATABASE", "stoa"),
        secret or options.get("secret") or environment("STOA_SECRET", ""),
        tls_ca or options.get("tls_ca") or environment("STOA_TLS_CA"),
        read_only,
        native_types,
    )


_default: Connection | None = None


def default_connection() -> Connection:
    """The database in memory that `stoa.sql` and `stoa.execute` use."""
    global _default
    if _default is None:
        _default = connect()
    return _default


def sql(query: str, params: Parameters | None = None) -> Result | None:
    """Runs a query on DataFrames, files and tables in memory; its result prints itself."""
    return default_connection().sql(query, params)


def execute(operation: str, parameters: Parameters | None = None) -> Cursor:
    """Runs statements on the database in memory."""
    return default_connection().execute(operation, parameters)


class _TypeObject:
    """Equal to the types of `description` that it stands for."""

    def __init__(self, *names: str) -> None:
        self._names = names

    def __eq__(self, other: object) -> bool:
        return other is self or (isinstance(other, str) and family(other) in self._names)

    __hash__ = None  # type: ignore[assignment]


STRING = _TypeObject("TEXT", "JSON", "ENUM", "UUID")
BINARY = _TypeObject("BLOB")
NUMBER = _TypeObject("TINYINT", "SMALLINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "DECIMAL", "BOOL")
DATETIME = _TypeObject("DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "INTERVAL")
ROWID = _TypeObject("ROWID")

Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
Binary = bytes


def DateFromTicks(ticks: float) -> datetime.date:
    """A date of seconds since 1970, in local time."""
    return Date(*time.localtime(ticks)[:3])


def TimeFromTicks(ticks: float) -> datetime.time:
    """A time of seconds since 1970, in local time."""
    return Time(*time.localtime(ticks)[3:6])


def TimestampFromTicks(ticks: float) -> datetime.datetime:
    """A timestamp of seconds since 1970, in local time."""
    return Timestamp(*time.localtime(ticks)[:6])


__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Result",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "__version__",
    "apilevel",
    "connect",
    "default_connection",
    "execute",
    "paramstyle",
    "sql",
    "threadsafety",
]
