#!/usr/bin/env python3
"""Writes small files of every format, encoding and codec into a corpus. Usage: seed.py FOLDER"""

import io
import itertools
import json
import sys
import zipfile
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq


def compress(data: bytes, codec: str) -> bytes:
    return bytes(pa.compress(data, codec))


def texts() -> Iterator[bytes]:
    csv = b'i,n,s,d,b\n1,1.25,"a, ""1",2024-01-31,false\n2,2.50,,2024-02-01,true\n'
    lines = b'{"i":1,"s":"a\\u00e9","l":[1,null],"o":{"d":"2024-01-31"}}\n{"i":2.5,"s":null}'
    yield from [csv, csv.replace(b",", b"\t"), compress(csv, "gzip"), lines, b"[%s]" % lines.replace(b"\n", b","), compress(lines, "zstd")]
    yield b"Title\r\n\r\nday;sum;path\r\n31.01.2024;1.234,50;C:\\temp\r\n01.02.2024;(7,00);\\N\r\n;;\r\n"


def workbooks() -> Iterator[bytes]:
    """The parts are stored uncompressed, so that mutations reach the XML parser."""
    kinds, out = ["worksheet", "sharedStrings", "styles"], io.BytesIO()
    with zipfile.ZipFile(out, "w") as book:
        book.writestr("xl/workbook.xml", '<workbook><sheet name="s" id="worksheet"/></workbook>')
        book.writestr("xl/_rels/workbook.xml.rels", "".join(f'<R Id="{k}" Type="{k}" Target="{k}"/>' for k in kinds))
        book.writestr("xl/sharedStrings", "<sst><si><t>a_x0041_&amp;</t></si></sst>")
        book.writestr("xl/styles", '<numFmt numFmtId="164" formatCode="[h]:mm"/><cellXfs><xf numFmtId="14"/></cellXfs>')
        book.writestr("xl/worksheet", '<row r="2"><c r="B2" t="s"><v>0</v></c><c s="0"><v>45322.5</v></c></row>')
    yield out.getvalue()


def column(value: Callable[[int], object], kind: pa.DataType | None = None) -> pa.Array:
    return pa.array([None if row % 11 == 5 else value(row * row % 13) for row in range(72)], kind)


def parquet(values: pa.Array, **options: Any) -> bytes:
    """Two columns, of which the target filters one. The footer is kept small, so that most mutations hit pages."""
    out = io.BytesIO()
    defaults = {"compression": None, "store_schema": False, "write_statistics": False, "data_page_size": 1, "write_batch_size": 24}
    pq.write_table(pa.table({"a": values, "b": values}), out, **defaults | options)
    return out.getvalue()


def parquet_files() -> Iterator[bytes]:
    integers, strings = column(int, pa.int32()), column(lambda n: "é" * n)
    kinds = [pa.int8(), pa.uint16(), pa.int64(), pa.float64(), pa.date32(), pa.timestamp("ns", "UTC"), pa.decimal128(9, 2), pa.decimal128(30, 2)]
    columns = [integers, strings, column(bool), column(lambda n: {"l": [n] * (n % 3)}), *(column(int, kind) for kind in kinds)]
    for values, has_dictionary, version in itertools.product(columns, [False, True], ["1.0", "2.0"]):
        yield parquet(values, use_dictionary=has_dictionary, data_page_version=version)
    for values in columns:
        yield parquet(values, write_statistics=True, write_page_index=True, row_group_size=60, store_decimal_as_integer=True)
    for values in [integers, strings]:
        yield parquet(values, bloom_filter_options={"a": {"ndv": 8}, "b": {"ndv": 8}})
        yield parquet(values, write_page_checksum=True)
        for codec in ["snappy", "zstd", "gzip", "lz4", "brotli"]:
            yield parquet(values, compression=codec, use_dictionary=False)
    for values, encoding in [(integers, "DELTA_BINARY_PACKED"), (strings, "DELTA_BYTE_ARRAY"), (strings, "DELTA_LENGTH_BYTE_ARRAY")]:
        yield parquet(values, use_dictionary=False, column_encoding=encoding)
    yield parquet(column(lambda n: bytes([n, n]), pa.binary(2)).dictionary_encode(), store_schema=True)
    # A page that is decompressed in windows.
    for has_checksum in [False, True]:
        large = column(lambda n: "x" * 9000)
        yield parquet(large, compression="snappy", use_dictionary=["b"], data_page_size=1 << 20, write_page_checksum=has_checksum)


def arrow_files() -> Iterator[bytes]:
    table = pa.table({"i": column(int), "s": column(str).dictionary_encode(), "l": column(lambda n: [n])}).slice(0, 6)
    for new in [pa.ipc.new_file, pa.ipc.new_stream]:
        with new(out := io.BytesIO(), table.schema) as writer:
            writer.write(table)
        yield out.getvalue()


def snappy_blocks() -> Iterator[bytes]:
    for data in [*texts(), bytes(range(256)) * 3, b"".join(bytes(range(n, 2 * n)) * 9 for n in range(40))]:
        yield b"SNAP" + compress(data, "snappy")


def sized(data: bytes) -> bytes:
    """Avro's bytes, for fewer than 8192 of them."""
    size = 2 * len(data)
    return bytes([size] if size < 128 else [size & 127 | 128, size >> 7]) + data


def container(schema: bytes, codec: bytes, block: bytes) -> bytes:
    """One block of three records."""
    header = b"".join(map(sized, [b"avro.schema", schema, b"avro.codec", codec]))
    return b"Obj\x01\x04" + header + bytes(17) + b"\x06" + sized(block) + bytes(16)


def avro_files() -> Iterator[bytes]:
    def record(name: str, **fields: object) -> dict[str, object]:
        return {"type": "record", "name": name, "fields": [{"name": field, "type": kind} for field, kind in fields.items()]}

    for kind, value in [
        ("double", bytes(8)),
        (["null", "string"], b"\x02\x04ab"),
        (["int", "boolean", "bytes"], b"\x02\x01"),
        ({"type": "array", "items": ["null", "float"]}, b"\x04\x00\x02abcd\x00"),
        ({"type": "map", "values": "int"}, b"\x01\x06\x02a\x08\x00"),
        ({"type": "enum", "name": "e", "symbols": ["x", "y"]}, b"\x02"),
        ({"type": "fixed", "name": "f", "size": 12, "logicalType": "duration"}, bytes(12)),
        ({"type": "long", "logicalType": "timestamp-millis"}, b"\x80\x80\x01"),
        ({"type": "int", "logicalType": "date"}, b"\x80\x01"),
        ({"type": "string", "logicalType": "uuid"}, sized(b"00000000-0000-0000-0000-000000000001")),
        (record("s", a={"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}), b"\x04\x01\x02"),
    ]:
        schema, block = json.dumps(record("r", a="long", b=kind), separators=(",", ":")).encode(), (b"\x54" + value) * 3
        yield container(schema, b"null", block)
        yield b"AVRO" + schema + b"\n\x54" + value
    yield container(schema, b"deflate", zlib.compress(block)[2:-4])
    yield container(schema, b"zstandard", compress(block, "zstd"))
    yield container(schema, b"snappy", compress(block, "snappy") + zlib.crc32(block).to_bytes(4, "big"))


for seeds in [texts, workbooks, parquet_files, arrow_files, snappy_blocks, avro_files]:
    for number, seed in enumerate(seeds()):
        Path(sys.argv[1], f"{seeds.__name__}-{number}").write_bytes(seed)
