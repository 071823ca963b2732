"""Connections and cursors: DB-API 2.0, and what DataFrames need besides."""

from __future__ import annotations

import atexit
import os
import threading
import weakref
from collections.abc import Iterable, Mapping, Sequence
from types import TracebackType
from typing import Any

from . import _errors, _frames, _progress
from ._errors import InterfaceError, ProgrammingError
from ._fetching import Column, Fetching, described
from ._result import Result
from ._stoa import Rows, Session, forked, table_names

Parameters = Sequence[Any] | Mapping[str, Any]

_open: weakref.WeakSet[Connection] = weakref.WeakSet()


@atexit.register
def _close_all() -> None:
    """What runs when the interpreter ends is ended first; what was committed is stored."""
    for connection in list(_open):
        connection.close()


os.register_at_fork(after_in_child=forked)


class Cursor(Fetching):
    """Runs statements and has the rows of the last one."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._last: Rows | None = None
        self._earlier = 0
        """Rows that `executemany` changed before its last row of values."""
        self._closed = False

    def _given(self) -> Rows:
        if self._last is None:
            raise InterfaceError("the cursor is closed" if self._closed else "no result set: no statement has been executed")
        return self._last

    @property
    def description(self) -> list[Column] | None:
        """The columns of the rows; None: the last statement gave none."""
        return None if self._last is None else described(self._last.columns)

    @property
    def rowcount(self) -> int:
        """Rows that the last statement changed, or gave; -1: not known yet."""
        count = -1 if self._last is None else self._last.count
        return count if count < 0 else self._earlier + count

    @property
    def statusmessage(self) -> str | None:
        """The words of the last statement, if it gave no rows."""
        return None if self._last is None else self._last.message

    def execute(self, operation: str, parameters: Parameters | None = None) -> Cursor:
        """Runs statements; values take the places of `?`, `$1`, `$name` or `:name`."""
        self._check()
        self._last, self._earlier = None, 0
        self._last = self.connection._run(operation, parameters)
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Runs a statement for each row of values: all of them, or none. An INSERT takes the rows at once."""
        self._check()
        self._last = None
        self._last, self._earlier = self.connection._run_many(operation, list(seq_of_parameters))
        return self

    def _check(self) -> None:
        if self._closed:
            raise InterfaceError("the cursor is closed")

    def close(self) -> None:
        """Ends the statement whose rows are not read."""
        if self._last is not None:
            self._last.close()
        self._last, self._closed = None, True

    def setinputsizes(self, sizes: Sequence[Any]) -> None:
        """Does nothing: values need no sizes."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Does nothing: columns need no sizes."""

    def __enter__(self) -> Cursor:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


class Connection(Fetching):
    """A connection to a data directory or a cluster. Threads may share it; each sees the rows of its own statements.

    Every statement commits by itself, unless `begin()` has opened a transaction.
    """

    Warning = _errors.Warning
    Error = _errors.Error
    InterfaceError = _errors.InterfaceError
    DatabaseError = _errors.DatabaseError
    DataError = _errors.DataError
    OperationalError = _errors.OperationalError
    IntegrityError = _errors.IntegrityError
    InternalError = _errors.InternalError
    ProgrammingError = _errors.ProgrammingError
    NotSupportedError = _errors.NotSupportedError

    def __init__(self, session: Session) -> None:
        self._session = session
        self._registered: dict[str, object] = {}
        self._cursors = threading.local()
        _open.add(self)

    def _given(self) -> Rows:
        return self._cursor()._given()

    def _cursor(self) -> Cursor:
        """The cursor of the last statement of this thread."""
        cursor: Cursor | None = getattr(self._cursors, "last", None)
        return Cursor(self) if cursor is None else cursor

    @property
    def description(self) -> list[Column] | None:
        """The columns of the last statement's rows."""
        return self._cursor().description

    @property
    def rowcount(self) -> int:
        """Rows that the last statement changed, or gave; -1: not known yet."""
        return self._cursor().rowcount

    def cursor(self) -> Cursor:
        """A cursor; all cursors of a connection are in the same transaction."""
        return Cursor(self)

    def duplicate(self) -> Connection:
        """Another connection to the same place, with transactions of its own."""
        other = Connection(self._session.another())
        other._registered.update(self._registered)
        return other

    def execute(self, operation: str, parameters: Parameters | None = None) -> Cursor:
        """Runs statements with a new cursor."""
        self._cursors.last = cursor = Cursor(self)
        return cursor.execute(operation, parameters)

    def executemany(self, operation: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Runs a statement for each row of values with a new cursor."""
        self._cursors.last = cursor = Cursor(self)
        return cursor.executemany(operation, seq_of_parameters)

    def sql(self, query: str, params: Parameters | None = None) -> Result | None:
        """Runs a query whose result prints itself; None: the statement gives no rows."""
        rows = self._run(query, params)
        return None if rows.columns is None else Result(rows)

    query = sql

    def register(self, name: str, table: object) -> Connection:
        """Makes a DataFrame, or a dict of columns, a table for the statements of this connection."""
        rows = _frames.of_columns(table) if isinstance(table, dict) else _frames.as_table(table)
        if rows is None:
            what = f"an object of type {type(table).__name__} is not a table"
            raise InterfaceError(f"{what}: it does not implement the Arrow PyCapsule interface")
        self._registered[name.lower()] = table if not isinstance(table, dict) else rows
        return self

    def unregister(self, name: str) -> Connection:
        """Forgets a registered table."""
        self._registered.pop(name.lower(), None)
        return self

    def begin(self) -> Connection:
        """Opens a transaction."""
        self._run("BEGIN", None)
        return self

    def commit(self) -> Connection:
        """Makes the changes of the open transaction last; without one nothing happens."""
        if self._session.in_transaction:
            self._run("COMMIT", None)
        return self

    def rollback(self) -> Connection:
        """Undoes the changes of the open transaction; without one nothing happens."""
        if self._session.in_transaction:
            self._run("ROLLBACK", None)
        return self

    def interrupt(self) -> None:
        """Ends the statements that run, in all threads."""
        self._session.interrupt()

    def close(self) -> None:
        """Ends what runs, undoes an open transaction, and leaves the data directory to others."""
        _open.discard(self)
        self._session.close()

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        """Commits, or rolls back after an error, and closes."""
        try:
            if kind is None:
                self.commit()
        finally:
            self.close()

    def _tables(self, sql: str) -> dict[str, object]:
        """The DataFrames that a text names, registered ones first, then tables of the database, then variables."""
        names = table_names(sql)
        tables = {name: self._registered[name.lower()] for name in names if name.lower() in self._registered}
        found = {name: table for name, value in tables.items() if (table := _frames.as_table(value)) is not None}
        others = _frames.in_sight([name for name in names if name not in found], _frames.caller())
        if others:
            known = {name.lower() for name in self._session.names()}
            found.update((name, table) for name, table in others.items() if name.lower() not in known)
        return found

    def _run(self, sql: str, parameters: Parameters | None) -> Rows:
        progress = _progress.watcher()
        try:
            return self._session.run(sql, parameters, self._tables(sql), progress)
        except ProgrammingError as error:
            raise _with_names(error) from None
        finally:
            if progress is not None:
                progress.end()

    def _run_many(self, sql: str, rows: list[Parameters]) -> tuple[Rows | None, int]:
        """The outcome of the last row of values, if any, and how many rows the others changed."""
        if rows and not isinstance(rows[0], Mapping):
            inserted = self._session.insert_rows(sql, rows, None)
            if inserted is not None:
                return inserted, 0
        last: Rows | None = None
        earlier = 0
        alone = not self._session.in_transaction
        if alone:
            self.begin()
        try:
            for row in rows:
                if last is not None:
                    earlier += max(last.count, 0) if last.columns is None else len(last.read_all())
                last = self._run(sql, row)
            if alone:
                self.commit()
        except BaseException:
            if alone:
                self.rollback()
            raise
        return last, earlier


def _with_names(error: ProgrammingError) -> ProgrammingError:
    """An error about a missing table with the DataFrames that are in sight."""
    if error._no_table and (names := _frames.names_in_sight(_frames.caller())):
        error.args = (f"{error}\nDataFrames in scope: {', '.join(names)}",)
    return error
