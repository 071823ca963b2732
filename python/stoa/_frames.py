"""DataFrames as tables, and results as DataFrames. Other libraries are imported only where they are used."""

from __future__ import annotations

import importlib.util
import sys
from collections.abc import Iterator, Sequence
from types import FrameType
from typing import TYPE_CHECKING, Any

from ._errors import InterfaceError
from ._stoa import Rows, Table

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

INTEGERS = ("TINYINT", "SMALLINT", "INT", "BIGINT")


class Stream:
    """Rows by the Arrow PyCapsule interface."""

    def __init__(self, source: Rows | Table, views: bool = False) -> None:
        self._source, self._views = source, views

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._source.stream(self._views)


def has(module: str) -> bool:
    """Whether a library is installed."""
    return module in sys.modules or importlib.util.find_spec(module) is not None


def as_table(value: object) -> object | None:
    """An object with rows by the Arrow PyCapsule interface; None: the value has none."""
    kind = type(value)
    library = kind.__module__.partition(".")[0]
    if library == "pandas":
        return of_pandas(value) if kind.__name__ == "DataFrame" else None
    if library == "polars" and kind.__name__ == "LazyFrame":
        return of_polars(value.collect())  # type: ignore[attr-defined]
    if library == "polars" and kind.__name__ == "DataFrame":
        return of_polars(value)
    if library in ("pyarrow", "polars") and kind.__name__.endswith(("Array", "Scalar", "Series")):
        return None
    if hasattr(kind, "__arrow_c_stream__") or hasattr(kind, "__arrow_c_array__"):
        return value
    if library == "pyarrow" and hasattr(value, "scanner"):
        return value.scanner().to_reader()  # type: ignore[no-any-return]
    return None


def of_columns(columns: dict[str, Any]) -> Table:
    """A table of arrays and lists by their names."""
    return Table.of_columns([str(name) for name in columns], [contiguous(column) for column in columns.values()])


def contiguous(column: Any) -> object:
    """A column as a contiguous array or a list; a masked array as a tuple of its values and its mask."""
    if hasattr(column, "__array_interface__"):
        import numpy

        if numpy.ma.isMaskedArray(column):
            return numpy.ascontiguousarray(column.data), numpy.ascontiguousarray(numpy.ma.getmaskarray(column))
        return numpy.ascontiguousarray(column)
    return list(column)


def of_polars(frame: Any) -> object:
    """A Polars DataFrame. It is read in place unless it has UUIDs."""
    if "'stoa.uuid'" in repr(frame.dtypes) and has("pyarrow"):
        from . import _extensions

        return _extensions.standard(frame.to_arrow())
    return frame


def of_pandas(frame: Any) -> object:
    """The columns of a pandas DataFrame, without its index."""
    if has("pyarrow"):
        import pyarrow

        from . import _extensions

        try:
            return _extensions.of_pandas(frame)
        except (pyarrow.ArrowException, TypeError, ValueError):
            # Objects of several types: they become texts below.
            pass
    names = [str(name) for name in frame.columns]
    return Table.of_columns(names, [of_series(frame.iloc[:, at]) for at in range(len(names))])


def of_series(series: Any) -> object:
    """A column of pandas as an array of numbers or instants, or as a list."""
    if getattr(series.dtype, "tz", None) is not None:
        series = series.dt.tz_convert("UTC").dt.tz_localize(None)
    if type(series.dtype).__module__.startswith("numpy") and series.dtype.kind in "biufMm":
        return contiguous(series.to_numpy())
    return [None if missing else value for value, missing in zip(series, series.isna(), strict=True)]


def to_pandas(table: Table) -> pandas.DataFrame:
    """All rows as a pandas DataFrame."""
    try:
        import pandas
    except ImportError as error:
        raise InterfaceError("df() needs pandas: pip install pandas") from error
    columns = {at: series(table, at, kind) for at, (_, kind) in enumerate(table.columns)}
    frame = pandas.DataFrame(columns, index=pandas.RangeIndex(len(table)), copy=False)
    frame.columns = pandas.Index([name for name, _ in table.columns])
    return frame


def series(table: Table, at: int, kind: str) -> Any:
    """One column for pandas, with its types: those that have NULL are the nullable ones."""
    import numpy
    import pandas

    is_enum = kind.startswith("ENUM(") and kind.endswith(")")
    if (kind in ("TEXT", "TIMESTAMPTZ") or is_enum) and has("pyarrow"):
        column = to_arrow(table.select(at)).column(0).to_pandas()
        return column.cat.as_ordered() if is_enum else column
    if (kind.startswith(("MAP(", "STRUCT(", "VECTOR(")) or kind.endswith("[]")) and has("pyarrow"):
        from . import _extensions

        # Dicts and lists would lose the types of their elements.
        column = _extensions.for_pandas(to_arrow(table.select(at))).column(0)
        if column.type.num_fields:
            return pandas.arrays.ArrowExtensionArray(column)
    values, missing = table.numpy(at)
    if isinstance(values, list):
        if kind == "INTERVAL":
            return pandas.Series(pandas.to_timedelta(values))
        texts = kind == "TEXT" and int(pandas.__version__.partition(".")[0]) >= 3
        return pandas.Series(values, dtype="str" if texts else object)
    values = numpy.asarray(values)
    if kind == "TIMESTAMPTZ":
        return pandas.Series(values).dt.tz_localize("UTC")
    if missing is None:
        return values
    array = pandas.arrays.BooleanArray if kind == "BOOL" else pandas.arrays.IntegerArray
    return array(values, numpy.asarray(missing))


def to_polars(source: Rows | Table) -> polars.DataFrame:
    """The rows as a Polars DataFrame."""
    try:
        import polars
    except ImportError as error:
        raise InterfaceError("pl() needs Polars: pip install polars") from error
    stream = Stream(source, views=True)
    if any("UUID" in kind for _, kind in source.columns or []) and has("pyarrow"):
        from . import _extensions

        return polars.DataFrame(_extensions.for_polars(stream))
    return polars.DataFrame(stream)


def to_arrow(source: Rows | Table) -> pyarrow.Table:
    """The rows as a table of pyarrow."""
    return pyarrow_for("arrow()").table(Stream(source))


def to_batches(source: Rows | Table, rows_per_batch: int | None) -> pyarrow.RecordBatchReader:
    """The rows as they come."""
    library = pyarrow_for("fetch_record_batch()")
    reader = library.RecordBatchReader.from_stream(Stream(source))
    if rows_per_batch is None:
        return reader

    def slices(most: int) -> Iterator[Any]:
        for batch in reader:
            yield from (batch.slice(at, most) for at in range(0, batch.num_rows, most))

    return library.RecordBatchReader.from_batches(reader.schema, slices(max(rows_per_batch, 1)))


def pyarrow_for(method: str) -> Any:
    """The library pyarrow."""
    try:
        import pyarrow
    except ImportError as error:
        raise InterfaceError(f"{method} needs pyarrow: pip install pyarrow") from error
    return pyarrow


def caller() -> FrameType | None:
    """The code that called this package."""
    frame: FrameType | None = sys._getframe(1)
    own = __name__.partition(".")[0]
    while frame is not None and frame.f_globals.get("__name__", "").partition(".")[0] == own:
        frame = frame.f_back
    return frame


def variables(frame: FrameType | None) -> list[dict[str, Any]]:
    """The variables that code there sees, as Python looks them up: its own, then those of the module."""
    return [] if frame is None else [dict(frame.f_locals), frame.f_globals]


def in_sight(names: Sequence[str], frame: FrameType | None) -> dict[str, object]:
    """The tables among the variables of these names, which SQL may write in another case."""
    found: dict[str, object] = {}
    missing = list(names)
    for scope in variables(frame) if names else []:
        folded = {name.lower(): name for name in scope}
        for name in list(missing):
            variable = name if name in scope else folded.get(name)
            if variable is not None:
                # A variable hides those outside, whatever it is.
                missing.remove(name)
                table = as_table(scope[variable])
                if table is not None:
                    found[name] = table
    return found


def names_in_sight(frame: FrameType | None) -> list[str]:
    """The variables that would be tables."""
    tables = ("DataFrame", "LazyFrame", "Table", "RecordBatch", "RecordBatchReader", "Result")
    scopes = variables(frame)
    return sorted({name for scope in scopes for name, value in scope.items() if type(value).__name__ in tables})
