"""The Iceberg and Delta Lake tables of lake.py."""

from __future__ import annotations

import random
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
from deltalake import DeltaTable, convert_to_deltalake, write_deltalake
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.manifest import (
    DataFile,
    DataFileContent,
    FileFormat,
    ManifestContent,
    ManifestEntry,
    ManifestEntryStatus,
    ManifestWriterV2,
    write_manifest_list,
)
from pyiceberg.typedef import Record

FILE_ROWS, GROUP_ROWS = 1 << 20, 1 << 17
# The Iceberg specification reserves these field IDs.
POSITIONS = pa.schema(
    pa.field(name, kind, nullable=False, metadata={"PARQUET:field_id": str(number)})
    for name, kind, number in [("file_path", pa.string(), 2147483546), ("pos", pa.int64(), 2147483545)]
)


def cached(folder: Path, write: Callable[[Path], None]) -> Path:
    if not (folder / "finished").exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        write(folder)
        (folder / "finished").touch()
    return folder


def create_iceberg(folder: Path, schema: Any) -> Any:
    catalog = SqlCatalog("bench", uri=f"sqlite:///{folder}/catalog.db", warehouse=str(folder))
    catalog.create_namespace("bench")
    properties = {"write.parquet.row-group-limit": str(GROUP_ROWS)}
    return catalog.create_table("bench.t", schema, str(folder / "iceberg"), properties=properties)


def publish(table: Any) -> None:
    """Names the current metadata as a Hadoop catalog would. chDB takes the highest number."""
    metadata = Path(table.metadata_location)
    shutil.copy(metadata, metadata.with_name("v1000.metadata.json"))
    metadata.with_name("version-hint.text").write_text("1000")


def portable(kind: Any) -> Any:
    """pyiceberg needs 128-bit decimals and plain strings."""
    if pa.types.is_decimal(kind):
        return pa.decimal128(kind.precision, kind.scale)
    return pa.string() if pa.types.is_string_view(kind) else kind


def load_iceberg(source: Path, folder: Path) -> Any:
    file = pq.ParquetFile(source)
    schema = pa.schema(field.with_type(portable(field.type)) for field in file.schema_arrow)
    table = create_iceberg(folder, schema)
    for batch in file.iter_batches(FILE_ROWS):
        table.append(pa.Table.from_batches([batch]).cast(schema))
    return table


def data_files(table: Any) -> list[Any]:
    return [task.file for task in table.scan().plan_files()]


def both_formats(source: Path, folder: Path) -> None:
    """The folders `iceberg`, `delta` and `plain`, with hard links to the same data files."""
    table = load_iceberg(source, folder)
    publish(table)
    for name in ("delta", "plain"):
        (folder / name).mkdir()
        for number, file in enumerate(reversed(data_files(table))):
            (folder / f"{name}/{number:04}.parquet").hardlink_to(file.file_path)
    convert_to_deltalake(folder / "delta")


class DeleteManifestWriter(ManifestWriterV2):  # type: ignore[misc]
    """pyiceberg writes only manifests of data files."""

    def content(self) -> Any:
        return ManifestContent.DELETES

    @property
    def _meta(self) -> dict[str, str]:
        return {**super()._meta, "content": "deletes"}


def position_deletes(file: Any) -> Any:
    """Writes a delete file for 1% of a data file's rows. As in Spark's, its bounds name that file."""
    positions = sorted(random.Random(0).sample(range(file.record_count), file.record_count // 100))
    path, bounds = Path(file.file_path).with_suffix(".deletes.parquet"), {2147483546: file.file_path.encode()}
    pq.write_table(pa.table([[file.file_path] * len(positions), positions], schema=POSITIONS), path, compression="zstd")
    sizes = {"record_count": len(positions), "file_size_in_bytes": path.stat().st_size, "lower_bounds": bounds, "upper_bounds": bounds}
    content = DataFileContent.POSITION_DELETES
    return DataFile.from_args(content=content, file_path=str(path), file_format=FileFormat.PARQUET, partition=Record(), **sizes)


def with_deletes(source: Path, folder: Path) -> None:
    table = load_iceberg(source, folder)
    shutil.copy(table.metadata_location, folder / "clean.metadata.json")
    files, snapshot = data_files(table), table.current_snapshot()
    manifests, output = snapshot.manifests(table.io), table.io.new_output(str(folder / "iceberg/metadata/deletes.avro"))
    with DeleteManifestWriter(table.spec(), table.schema(), output, snapshot.snapshot_id, "deflate") as writer:
        for file in files:
            writer.add(ManifestEntry.from_args(status=ManifestEntryStatus.ADDED, snapshot_id=snapshot.snapshot_id, data_file=position_deletes(file)))
    # Position deletes apply within their own commit, so they can join the last one.
    listing = folder / "iceberg/metadata/list-with-deletes.avro"
    identity = (snapshot.snapshot_id, snapshot.parent_snapshot_id, snapshot.sequence_number)
    with write_manifest_list(2, table.io.new_output(str(listing)), *identity, "deflate") as list_writer:
        list_writer.add_manifests([*manifests, writer.to_manifest_file()])
    (folder / "deletes.metadata.json").write_text(Path(table.metadata_location).read_text().replace(snapshot.manifest_list, str(listing)))


def many_files(count: int, folder: Path) -> None:
    """Tables in `iceberg` and `delta` with a file per partition. Iceberg has one manifest, so that none can be skipped."""
    schema = pa.schema({"id": pa.int64(), "part": pa.int32(), "note": pa.string()})
    rows = pa.table([range(count), range(count), [f"note {number}" for number in range(count)]], schema=schema)
    for first in range(0, count, 500):
        write_deltalake(folder / "delta", rows.slice(first, 500), mode="append", partition_by=["part"])
    DeltaTable(folder / "delta").create_checkpoint()
    table = create_iceberg(folder, schema)
    with table.update_spec() as spec:
        spec.add_identity("part")
    table.append(rows)
    publish(table)
