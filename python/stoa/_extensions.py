"""Logical types that pandas and Polars cannot hold in their standard Arrow form. This module needs pyarrow.

Polars drops `arrow.uuid`, and pandas cannot print an extension type inside a nested column. Both keep an extension name that they do
not know, so such fields are renamed on the way out and restored on the way in.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pyarrow

NAME = b"ARROW:extension:name"
METADATA = b"ARROW:extension:metadata"
PRIVATE = {b"arrow.uuid": b"stoa.uuid", b"arrow.json": b"stoa.json"}
STANDARD = {private: standard for standard, private in PRIVATE.items()}


class Relabelled:
    """A batch with another schema of the same layout. A cast would ignore a change of nested metadata."""

    def __init__(self, batch: pyarrow.RecordBatch, schema: pyarrow.Schema) -> None:
        self._batch, self._schema = batch, schema

    def __arrow_c_array__(self, requested_schema: object = None) -> tuple[object, object]:
        return self._schema.__arrow_c_schema__(), self._batch.__arrow_c_array__()[1]


def map_leaves(field: pyarrow.Field, replace: Callable[[pyarrow.Field], pyarrow.Field]) -> pyarrow.Field:
    """Replaces a scalar field, or the scalar fields inside a nested one."""
    kind = field.type
    if pyarrow.types.is_map(kind):
        return field.with_type(pyarrow.map_(map_leaves(kind.key_field, replace), map_leaves(kind.item_field, replace), kind.keys_sorted))
    if pyarrow.types.is_struct(kind):
        return field.with_type(pyarrow.struct([map_leaves(child, replace) for child in kind]))
    if pyarrow.types.is_large_list(kind):
        return field.with_type(pyarrow.large_list(map_leaves(kind.value_field, replace)))
    if pyarrow.types.is_list(kind) or pyarrow.types.is_fixed_size_list(kind):
        return field.with_type(pyarrow.list_(map_leaves(kind.value_field, replace), getattr(kind, "list_size", -1)))
    return replace(field)


def extension_name(field: pyarrow.Field) -> Any:
    """The extension name as bytes, whether or not pyarrow knows it; None for a plain type."""
    return getattr(field.type, "extension_name", "").encode() or (field.metadata or {}).get(NAME)


def renamed(table: pyarrow.Table, names: dict[bytes, bytes]) -> pyarrow.Table:
    """Replaces extension names at any depth, without copying values."""

    def rename(field: pyarrow.Field) -> pyarrow.Field:
        name = names.get(extension_name(field))
        return field.with_type(getattr(field.type, "storage_type", field.type)).with_metadata({NAME: name, METADATA: b""}) if name else field

    schema = pyarrow.schema([map_leaves(field, rename) for field in table.schema], table.schema.metadata)
    if schema.equals(table.schema, check_metadata=True):
        return table
    batches = [pyarrow.record_batch(Relabelled(batch, schema)) for batch in table.to_batches()]
    return pyarrow.Table.from_batches(batches, None if batches else schema)


def with_uuid_storage(table: pyarrow.Table, storage: pyarrow.DataType) -> pyarrow.Table:
    """Casts the values of `stoa.uuid`. Neither library fully supports binary values of a fixed length."""
    for at, field in enumerate(table.schema):
        target = map_leaves(field, lambda leaf: leaf.with_type(storage) if extension_name(leaf) == b"stoa.uuid" else leaf)
        if target != field:
            table = table.set_column(at, target, table.column(at).cast(target.type))
    return table


def for_polars(stream: object) -> pyarrow.RecordBatchReader:
    """A result whose UUIDs Polars keeps."""
    return renamed(pyarrow.table(stream), {b"arrow.uuid": b"stoa.uuid"}).to_reader()


def for_pandas(table: pyarrow.Table) -> pyarrow.Table:
    """A result whose nested columns pandas can print."""
    return with_uuid_storage(renamed(table, PRIVATE), pyarrow.binary())


def standard(table: pyarrow.Table) -> pyarrow.Table:
    """The inverse of `for_polars` and `for_pandas`."""
    return renamed(with_uuid_storage(table, pyarrow.binary(16)), STANDARD)


def of_pandas(frame: Any) -> pyarrow.Table:
    """A DataFrame with standard extension types, and with its ordered categories of strings marked as ENUM."""
    table = pyarrow.Table.from_pandas(frame, preserve_index=False)
    for at, dtype in enumerate(frame.dtypes):
        if getattr(dtype, "ordered", False) and dtype.categories.inferred_type == "string" and len(dtype.categories):
            labels = "".join(f"{len(label.encode())}:{label}" for label in dtype.categories)
            table = table.set_column(at, table.field(at).with_metadata({"stoa.type": f"enum {labels}"}), table.column(at))
    return standard(table)
