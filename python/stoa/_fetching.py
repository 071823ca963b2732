"""Reading rows: as tuples, as DataFrames of pandas and Polars, as Arrow."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from . import _frames
from ._errors import InterfaceError
from ._stoa import Rows

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

Row = tuple[Any, ...]
Column = tuple[str, str, None, None, int | None, int | None, None]


def described(columns: list[tuple[str, str]] | None) -> list[Column] | None:
    """Columns as DB-API 2.0 has them: name, type, sizes, precision and scale, and whether NULL is possible."""
    if columns is None:
        return None
    result: list[Column] = []
    for name, kind in columns:
        precision, scale = None, None
        if kind.startswith("DECIMAL("):
            precision, scale = (int(part) for part in kind[8:-1].split(","))
        result.append((name, kind, None, None, precision, scale, None))
    return result


def family(kind: str) -> str:
    """A type without its size and what else follows its name."""
    return "LIST" if kind.endswith("]") else kind.partition("(")[0].partition(" ")[0]


class Fetching:
    """What has rows. Each row is read once: what was fetched is not in a DataFrame that is made after."""

    arraysize = 1
    """Rows that `fetchmany` takes without a size."""

    def _given(self) -> Rows:
        """What the last statement gave."""
        raise NotImplementedError

    def _rows(self) -> Rows:
        rows = self._given()
        if rows.columns is None:
            raise InterfaceError(f"the statement returned no rows to fetch: {rows.message}")
        return rows

    def fetchone(self) -> Row | None:
        """The next row; None: there are no more."""
        return self._rows().fetch_one()

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next rows, at most `size`."""
        return self._rows().fetch(self.arraysize if size is None else size)

    def fetchall(self) -> list[Row]:
        """The rest of the rows."""
        return self._rows().fetch()

    def __iter__(self) -> Iterator[Row]:
        """The remaining rows, each as by `fetchone`."""
        return iter(self._rows().fetch_one, None)

    def df(self) -> pandas.DataFrame:
        """The rows as a pandas DataFrame."""
        return _frames.to_pandas(self._rows().read_all())

    def pl(self) -> polars.DataFrame:
        """The rows as a Polars DataFrame."""
        return _frames.to_polars(self._rows())

    def arrow(self) -> pyarrow.Table:
        """The rows as a table of pyarrow."""
        return _frames.to_arrow(self._rows())

    def fetch_record_batch(self, rows_per_batch: int | None = None) -> pyarrow.RecordBatchReader:
        """The rows as batches of pyarrow, as they come: a result may be larger than memory."""
        return _frames.to_batches(self._rows(), rows_per_batch)

    def fetchnumpy(self) -> dict[str, Any]:
        """The columns as arrays of numpy, masked where they have NULL."""
        import numpy

        table = self._rows().read_all()
        columns = {}
        for at, (name, _) in enumerate(table.columns):
            values, missing = table.numpy(at)
            array = numpy.asarray(values, dtype=object if isinstance(values, list) else None)
            columns[name] = array if missing is None else numpy.ma.masked_array(array, numpy.asarray(missing))
        return columns

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """The Arrow PyCapsule interface: `polars.DataFrame(x)`, `pyarrow.table(x)` and others read the rows in place."""
        return self._rows().stream()

    # Names that other packages have for the same.
    fetchdf = fetch_df = to_df = df
    fetch_arrow_table = to_arrow_table = arrow
    fetch_arrow_reader = to_arrow_reader = fetch_record_batch
