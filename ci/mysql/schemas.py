"""Loads public schemas with the `mariadb` client, and compares rows and metadata with MariaDB's, also after a dump and a restore."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path
from typing import Any

from comparison import Results, assert_equal
from servers import Server, cluster
from servers import stoa as single_server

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
    command = ["mariadb", "--no-defaults", *server.arguments(), "--default-character-set=utf8mb4", database]
    subprocess.run(command, input=script, check=True, timeout=900)


def query(connection: Any, text: str) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(text)
        return list(cursor.fetchall())


def contents(server: Server, database: str) -> Results:
    results = {}
    with server.connect(database) as connection:
        kinds = dict(query(connection, "SHOW FULL TABLES"))
        for table in kinds.keys() - {FILLED_BY_TRIGGER}:
            rows = query(connection, f"SELECT * FROM `{table}`")
            results[table.lower()] = [(*row[:-1], sorted(str(row[-1]).split(", "))) for row in rows] if table in UNORDERED_LISTS else rows
        for view, columns in METADATA.items():
            rows = query(connection, f"SELECT table_name, {columns} FROM information_schema.{view} WHERE table_schema = '{database}'")
            results[f"information_schema.{view}"] = [(row[0].lower(), *row[1:]) for row in rows if kinds[row[0]] != "VIEW"]
    return {f"{database}: {label}": sorted(rows, key=repr) for label, rows in results.items()}


def check(stoa: Server, reference: Server, database: str, script: bytes) -> None:
    """Loads a script that the reference has already run."""
    load(stoa, database, script)
    assert_equal(contents(stoa, database), contents(reference, database))


def check_dump(stoa: Server, reference: Server, database: str) -> None:
    expected = contents(reference, database)
    dump = subprocess.check_output(["mariadb-dump", "--no-defaults", *stoa.arguments(), "--single-transaction", database], timeout=900)
    for server in (stoa, reference):
        load(server, database, dump)
        assert_equal(contents(server, database), expected)


def insert_one_row_per_table(reference: Server, database: str) -> bytes:
    """Leaves every column with a constant default to that default, and returns the statements."""
    required = "(is_nullable = 'NO' AND column_default IS NULL AND extra = '') OR column_default LIKE 'current%'"
    statements = ["SET foreign_key_checks = 0;"]
    with reference.connect(database) as connection:
        for (table,) in query(connection, "SHOW TABLES"):
            where = f"table_schema = '{database}' AND table_name = '{table}' AND ({required})"
            columns = dict(query(connection, f"SELECT concat('`', column_name, '`'), data_type FROM information_schema.columns WHERE {where}"))
            values = ["'2024-02-29 12:00:00'" if "time" in kind else "1" for kind in columns.values()]
            statements.append(f"INSERT INTO `{table}` ({', '.join(columns)}) VALUES ({', '.join(values)});")
        for statement in statements:
            query(connection, statement)
    return "\n".join(statements).encode()


def wordpress(source: str) -> bytes:
    """The tables of a multisite installation, with the variables substituted as PHP would."""
    tables = {match[1]: match[0] for match in re.finditer(r"CREATE TABLE \$wpdb->(\w+) .*?\$charset_collate;", source, re.DOTALL)}
    text = "\n".join(tables.values()).replace("$wpdb->", "wp_").replace("$max_index_length", "191")
    return text.replace("$charset_collate", "DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_520_ci").encode()


def applications(stoa: Server, reference: Server, tools: Path, binary: str, full: bool) -> None:
    schemas = {
        "wordpress": wordpress((tools / "wordpress/usr/share/wordpress/wp-admin/includes/schema.php").read_text()),
        "mediawiki": (tools / "mediawiki/usr/share/mediawiki/maintenance/tables-generated.sql").read_bytes(),
        "roundcube": (tools / "roundcube-core/usr/share/dbconfig-common/data/roundcube/install/mysql").read_bytes(),
    }
    scripts = {}
    for name, schema in schemas.items():
        load(reference, name, schema)
        scripts[name] = schema + b"\n" + insert_one_row_per_table(reference, name)
        check(stoa, reference, name, scripts[name])
    if full:
        with single_server(binary, compatibility=False) as plain, cluster(binary) as (_, follower):
            for name, schema in schemas.items():
                load(plain, name, schema)
                check(follower, reference, name, scripts[name])
                check_dump(stoa, reference, name)


def samples(stoa: Server, reference: Server, directory: Path) -> None:
    sakila = b"\n".join((directory / f"sakila-{part}.sql").read_bytes() for part in ("schema", "data"))
    for name, script in {"world": (directory / "world.sql").read_bytes(), "sakila": sakila}.items():
        # MariaDB skips comments for MySQL 5.7, which hold Sakila's geometry column.
        load(reference, name, script.replace(b"/*!50705", b"/*!50605"))
        check(stoa, reference, name, script)
        check_dump(stoa, reference, name)
