"""A table's history on disk: the table in `table/`, its writer's rows after each step in `expected/`, and the steps in `history.json`."""

import datetime as dt
import json
import shutil
from dataclasses import asdict, dataclass

import pyarrow.parquet as pq
from values import BALLAST, EPOCH


@dataclass
class Step:
    action: str
    # The file of the rows in `expected/`.
    rows: str
    # Iceberg's metadata file, relative to the table.
    metadata: str | None = None
    # The Iceberg snapshot or Delta version, if this step created it.
    snapshot: int | None = None
    # The time of that snapshot, if the table's content records it.
    milliseconds: int | None = None

    def time(self, offset=0):
        return (EPOCH + dt.timedelta(milliseconds=self.milliseconds + offset)).isoformat(" ", "milliseconds")


class History:
    def __init__(self, directory):
        self.directory, self.name, self.table = directory, directory.name, directory / "table"
        self.file = directory / "history.json"
        stored = json.loads(self.file.read_text()) if self.file.exists() else {}
        self.steps = [Step(**step) for step in stored.get("steps", [])]
        # The table's path or URL for readers.
        self.location = stored.get("location", str(self.table))
        self.has_ballast = stored.get("has_ballast", False)

    def begin(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        (self.directory / "expected").mkdir(parents=True)
        return self

    def record(self, action, rows, metadata=None, snapshot=None, milliseconds=None):
        if any(step.snapshot == snapshot for step in self.steps):
            if metadata is None:
                return
            snapshot = milliseconds = None
        if BALLAST in rows.column_names:
            rows, self.has_ballast = rows.drop_columns(BALLAST), True
        self.steps.append(Step(action, f"{len(self.steps)}.parquet", metadata, snapshot, milliseconds))
        pq.write_table(rows.sort_by("id"), self.directory / "expected" / self.steps[-1].rows)

    def finish(self):
        stored = {"location": self.location, "has_ballast": self.has_ballast, "steps": list(map(asdict, self.steps))}
        self.file.write_text(json.dumps(stored, indent=1))

    def rows(self, step=None):
        return pq.ParquetFile(self.directory / "expected" / (step or self.steps[-1]).rows).read()

    def scan(self, *options, step=None):
        """The table function for the newest state, or for the metadata file of `step`."""
        metadata = (step or self.steps[-1]).metadata
        function, path = ("iceberg_scan", f"{self.location}/{metadata}") if metadata else ("delta_scan", self.location)
        return f"{function}({', '.join([repr(path), *options])})"

    def scan_at(self, step):
        """The table function for the state after `step`, by time travel if possible."""
        if step.snapshot is None:
            return self.scan(step=step)
        return self.scan(f"{'snapshot' if step.metadata else 'version'} = {step.snapshot}")

    def copy(self, directory):
        """A copy that a test may damage. Its Iceberg metadata still refers to the original files."""
        shutil.copytree(self.directory, directory)
        copy = History(directory)
        copy.location = str(copy.table)
        return copy
