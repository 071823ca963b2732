"""Loads public schemas with the `mariadb` client, and compares rows and metadata with MariaDB's, also after a dump and a restore."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

from comparison import Results, assert_equal
from servers import Server

METADATA = {
    "columns": "column_name, ordinal_position, data_type, is_nullable, column_type LIKE '%unsigned', column_comment",
    "statistics": "index_name, seq_in_index, column_name, non_unique",
    "key_column_usage": "constraint_name, column_name, referenced_table_name, referenced_column_name",
}
# A trigger fills this table of Sakila.
FILLED_BY_TRIGGER = "film_text"
# These views of Sakila call GROUP_CONCAT without ORDER BY in their last column.
UNORDERED_LISTS = ("film_list", "nicer_but_slower_film_list")


def load(server: Server, database: str, script: bytes) -> None:
    server.sql(f"DROP DATABASE IF EXISTS {database}")
    server.sql(f"CREATE DATABASE {database}")
    subprocess.run(["mariadb", "--no-defaults", *server.arguments(), "--default-character-set=utf8mb4", database], input=script, check=True, timeout=900)


def contents(server: Server, database: str) -> Results:
    kinds = dict(server.sql("SHOW FULL TABLES", database))
    results = {}
    for table in kinds.keys() - {FILLED_BY_TRIGGER}:
        rows = server.sql(f"SELECT * FROM `{table}`", database)
        results[table.lower()] = [(*row[:-1], sorted(str(row[-1]).split(", "))) for row in rows] if table in UNORDERED_LISTS else rows
    for view, columns in METADATA.items():
        rows = server.sql(f"SELECT table_name, {columns} FROM information_schema.{view} WHERE table_schema = '{database}'")
        results[f"information_schema.{view}"] = [(row[0].lower(), *row[1:]) for row in rows if kinds[row[0]] != "VIEW"]
    return {f"{database}: {label}": sorted(rows, key=repr) for label, rows in results.items()}


def check(stoa: Server, reference: Server, database: str, script: bytes) -> None:
    load(reference, database, script)
    expected = contents(reference, database)
    load(stoa, database, script)
    assert_equal(contents(stoa, database), expected)
    dump = subprocess.check_output(["mariadb-dump", "--no-defaults", *stoa.arguments(), "--single-transaction", database], timeout=900)
    for server in (stoa, reference):
        load(server, database, dump)
        assert_equal(contents(server, database), expected)


def one_row_per_table(reference: Server, schema: bytes) -> bytes:
    """INSERT statements that leave every column with a constant default to that default."""
    load(reference, "scratch", schema)
    required = "(is_nullable = 'NO' AND column_default IS NULL AND extra = '') OR column_default LIKE 'current%'"
    statements = ["SET foreign_key_checks = 0;"]
    for (table,) in reference.sql("SHOW TABLES", "scratch"):
        where = f"table_schema = 'scratch' AND table_name = '{table}' AND ({required})"
        columns = dict(reference.sql(f"SELECT concat('`', column_name, '`'), data_type FROM information_schema.columns WHERE {where}"))
        values = ["'2024-02-29 12:00:00'" if "time" in kind else "1" for kind in columns.values()]
        statements.append(f"INSERT INTO `{table}` ({', '.join(columns)}) VALUES ({', '.join(values)});")
    return "\n".join(statements).encode()


def wordpress(source: str) -> bytes:
    """The tables of a multisite installation, with the variables substituted as PHP would."""
    tables = {match[1]: match[0] for match in re.finditer(r"CREATE TABLE \$wpdb->(\w+) .*?\$charset_collate;", source, re.DOTALL)}
    text = "\n".join(tables.values()).replace("$wpdb->", "wp_").replace("$max_index_length", "191")
    return text.replace("$charset_collate", "DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_520_ci").encode()


def applications(stoa: Server, reference: Server, tools: Path) -> None:
    schemas = {
        "wordpress": wordpress((tools / "wordpress/usr/share/wordpress/wp-admin/includes/schema.php").read_text()),
        "mediawiki": (tools / "mediawiki/usr/share/mediawiki/maintenance/tables-generated.sql").read_bytes(),
        "roundcube": (tools / "roundcube-core/usr/share/dbconfig-common/data/roundcube/install/mysql").read_bytes(),
    }
    for name, schema in schemas.items():
        check(stoa, reference, name, schema + b"\n" + one_row_per_table(reference, schema))


def samples(stoa: Server, reference: Server, directory: Path) -> None:
    check(stoa, reference, "world", (directory / "world.sql").read_bytes())
    check(stoa, reference, "sakila", b"\n".join((directory / f"sakila-{part}.sql").read_bytes() for part in ("schema", "data")))
