"""The catalog calls of MariaDB Connector/ODBC, compared with their results on MariaDB."""

from __future__ import annotations

from contextlib import closing

import pyodbc
from comparison import Results, assert_equal
from servers import HOST, Server

SCHEMA = [
    "CREATE TABLE parent (id INT PRIMARY KEY, name VARCHAR(20) NOT NULL COMMENT 'label', price DECIMAL(8,2), born DATE, seen DATETIME)",
    "CREATE TABLE child (id BIGINT, line SMALLINT, parent INT, note TEXT, PRIMARY KEY (id, line), "
    "CONSTRAINT owner FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE) COMMENT 'lines'",
    "CREATE VIEW names AS SELECT name FROM parent",
]


def catalog(server: Server) -> Results:
    server.sql("CREATE DATABASE odbc")
    source = f"DRIVER={{MariaDB Unicode}};SERVER={HOST};PORT={server.port};UID=root;DATABASE=odbc"
    with closing(pyodbc.connect(source, autocommit=True)) as connection:
        cursor = connection.cursor()
        for statement in SCHEMA:
            cursor.execute(statement)
        cursor.execute("INSERT INTO parent (id, name, price) VALUES (?, ?, ?)", 1, "Zürich", 2.5)
        results = {
            "rows": [row[:] for row in cursor.execute("SELECT * FROM parent WHERE id = ?", 1)],
            "description": list(cursor.description),
            "tables": [row[:] for row in cursor.tables(catalog="odbc")],
            "procedures": [row[:] for row in cursor.procedures(catalog="odbc")],
            "foreign keys": [row[:] for row in cursor.foreignKeys(foreignTable="child", foreignCatalog="odbc")],
        }
        for table in ("parent", "child"):
            # MariaDB and MySQL print defaults differently, and cardinalities are estimates.
            results[f"columns of {table}"] = [row[:12] + row[13:] for row in cursor.columns(table, "odbc")]
            results[f"statistics of {table}"] = [row[:10] for row in cursor.statistics(table, "odbc")]
            results[f"primary key of {table}"] = [row[:] for row in cursor.primaryKeys(table, "odbc")]
            results[f"row id of {table}"] = [row[:] for row in cursor.rowIdColumns(table, "odbc")]
    return {label: [tuple(row) for row in rows] for label, rows in results.items()}


def run(stoa: Server, reference: Server) -> None:
    assert_equal(catalog(stoa), catalog(reference))
