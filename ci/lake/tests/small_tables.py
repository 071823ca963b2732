"""Tables with the columns `id` and `part` that a test writes and changes itself, without Spark."""

import json
from pathlib import Path

import pyarrow as pa
from deltalake import DeltaTable, write_deltalake
from python_iceberg import local_catalog

SCHEMA = pa.schema({"id": pa.int64(), "part": pa.int32()})


def batch(ids):
    """Each partition has ten consecutive ids."""
    return pa.table([list(ids), [value // 10 for value in ids]], schema=SCHEMA)


def local(url):
    return Path(url.removeprefix("file://"))


def create_iceberg(catalog, name, **options):
    catalog.create_namespace_if_not_exists("sales")
    table = catalog.create_table(f"sales.{name}", SCHEMA, **options)
    with table.update_spec() as spec:
        spec.add_identity("part")
    return table


class SmallIceberg:
    function = "iceberg_scan"

    def __init__(self, directory):
        directory.mkdir(parents=True, exist_ok=True)
        self.folder = directory / "table"
        self.table = create_iceberg(local_catalog(directory), "t", location=self.folder.as_uri())
        self.scan = f"iceberg_scan('{self.folder}')"

    @property
    def metadata(self):
        return local(self.table.metadata_location)

    def publish(self, **changes):
        """Writes the metadata as a Hadoop catalog would, which pyiceberg lacks."""
        version = len(list(self.folder.glob("metadata/v*.metadata.json"))) + 1
        (self.folder / f"metadata/v{version}.metadata.json").write_text(json.dumps(json.loads(self.metadata.read_text()) | changes))
        (self.folder / "metadata/version-hint.text").write_text(str(version))

    def append(self, ids):
        self.table.append(batch(ids))
        self.publish()
        return self


class SmallDelta:
    function = "delta_scan"

    def __init__(self, directory):
        self.folder = directory / "table"
        self.log, self.scan = self.folder / "_delta_log", f"delta_scan('{self.folder}')"

    def append(self, ids):
        write_deltalake(self.folder, batch(ids), mode="append", partition_by=["part"])
        return self

    def checkpoint(self):
        DeltaTable(self.folder).create_checkpoint()
        return self

    def commit_file(self, version):
        return self.log / f"{version:020}.json"

    def actions(self, version, kind):
        return [action[kind] for action in map(json.loads, self.commit_file(version).read_text().splitlines()) if kind in action]

    def commit(self, *actions):
        version = int(max(self.log.glob("*.json")).stem) + 1
        self.commit_file(version).write_text("".join(json.dumps(action) + "\n" for action in actions))


def ids(client, source):
    return [int(value) for value in client.column(f"SELECT id FROM {source} ORDER BY id")]
