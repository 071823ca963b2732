"""SQLMesh with its MySQL engine and its state on the same server: each kind of model, audits, a dev environment and its promotion."""

from __future__ import annotations

import logging
import os
import tempfile
from decimal import Decimal
from pathlib import Path
from typing import Any

from pymysql import MySQLError
from servers import HOST, Server

CONFIG = """
gateways:
  stoa:
    connection: {{type: mysql, host: {host}, port: {port}, user: root, password: "", database: raw, concurrent_tasks: 2}}
model_defaults: {{dialect: mysql, start: 2024-01-01}}
disable_anonymized_analytics: true
"""
MODELS = {
    "regions": "kind SEED (path '../regions.csv'), columns (id INT, region VARCHAR(20)));",
    "sales": """kind INCREMENTAL_BY_TIME_RANGE (time_column day), audits (not_null(columns := (id)), unique_values(columns := (id))));
        SELECT id, day, customer, amount FROM raw.sales WHERE day BETWEEN @start_date AND @end_date""",
    "latest": """kind INCREMENTAL_BY_UNIQUE_KEY (unique_key customer));
        SELECT customer, MAX(day) AS day FROM shop.sales WHERE day BETWEEN @start_date AND @end_date GROUP BY customer""",
    "totals": """kind FULL, description 'Sales by region', audits (forall(criteria := (amount > 0))));
        SELECT region, SUM(amount) AS amount /* Gross */ FROM shop.sales s JOIN shop.regions r ON r.id = s.customer GROUP BY region""",
    "large": "kind VIEW); SELECT id FROM shop.sales WHERE amount > 3",
    "history": "kind SCD_TYPE_2_BY_TIME (unique_key id)); SELECT id, name, updated_at FROM raw.customers",
    "names": "kind SCD_TYPE_2_BY_COLUMN (unique_key id, columns [name])); SELECT id, name FROM raw.customers",
}
SOURCES = [
    "CREATE TABLE sales (id INT PRIMARY KEY, day DATE, customer INT, amount DECIMAL(9,2))",
    "INSERT INTO sales VALUES (1, '2024-01-01', 1, 2.5), (2, '2024-01-02', 2, 4), (3, '2024-01-03', 1, 5)",
    "CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(20), updated_at DATETIME)",
    "INSERT INTO customers VALUES (1, 'Ann', '2024-01-01'), (2, 'Bob', '2024-01-01')",
]
SECOND_DAY, THIRD_DAY = "2024-01-03 01:00:00", "2024-01-04 01:00:00"


class Project:
    def __init__(self, server: Server, folder: Path) -> None:
        self.server, self.folder = server, folder
        (folder / "models").mkdir()
        (folder / "config.yaml").write_text(CONFIG.format(host=HOST, port=server.port))
        (folder / "regions.csv").write_text("id,region\n1,north\n2,south\n")
        for name, text in MODELS.items():
            self.write(name, text)

    def write(self, name: str, text: str) -> None:
        (self.folder / f"models/{name}.sql").write_text(f"MODEL (name shop.{name}, {text}")

    def context(self) -> Any:
        import sqlmesh

        return sqlmesh.Context(paths=self.folder)

    def plan(self, environment: str, time: str, **options: Any) -> None:
        self.context().plan(environment, execution_time=time, auto_apply=True, no_prompts=True, **options)

    def expect(self, query: str, *rows: tuple[Any, ...]) -> None:
        actual = self.server.sql(query)
        assert actual == list(rows), (query, actual)


def build(project: Project) -> None:
    project.plan("prod", SECOND_DAY)
    project.expect("SELECT * FROM shop.totals ORDER BY 1", ("north", Decimal("2.5")), ("south", 4))
    project.expect("SELECT * FROM shop.large", (2,))
    project.server.sql("UPDATE raw.customers SET name = 'Anna', updated_at = '2024-01-03' WHERE id = 1")
    assert project.context().run(execution_time=THIRD_DAY).is_success
    project.expect("SELECT * FROM shop.totals ORDER BY 1", ("north", Decimal("7.5")), ("south", 4))
    project.expect("SELECT customer, day(day) FROM shop.latest ORDER BY 1", (1, 3), (2, 2))
    for model in ("history", "names"):
        project.expect(f"SELECT name, valid_to IS NULL FROM shop.{model} ORDER BY 1", ("Ann", 0), ("Anna", 1), ("Bob", 1))
    assert project.context().audit("2024-01-01", "2024-01-03")


def promote(project: Project) -> None:
    project.write("totals", MODELS["totals"].replace("SUM(amount)", "SUM(amount) * 2"))
    project.plan("dev", THIRD_DAY)
    project.expect("SELECT (SELECT sum(amount) FROM shop__dev.totals), sum(amount) FROM shop.totals", (23, Decimal("11.5")))
    project.plan("prod", THIRD_DAY)
    project.expect("SELECT sum(amount) FROM shop.totals", (23,))
    # A forward-only change alters the table in place.
    project.write("sales", MODELS["sales"].replace("amount FROM", "amount, id * 10 AS code FROM"))
    project.plan("prod", THIRD_DAY, forward_only=True)
    project.expect("SELECT count(*), count(code) FROM shop.sales", (3, 0))
    project.plan("prod", THIRD_DAY, restate_models=["shop.sales"], start="2024-01-03", end="2024-01-03")
    project.expect("SELECT id, code FROM shop.sales ORDER BY 1", (1, None), (2, None), (3, 30))
    project.context().invalidate_environment("dev", sync=True)
    project.context().run_janitor(ignore_ttl=True)
    project.expect("SHOW DATABASES LIKE 'shop__dev'")


def fail_audit(project: Project) -> None:
    from sqlmesh.utils.errors import PlanError

    project.write("totals", MODELS["totals"].replace("SUM(amount)", "-SUM(amount)"))
    try:
        project.plan("prod", THIRD_DAY)
    except PlanError:
        project.expect("SELECT sum(amount) FROM shop.totals", (23,))
    else:
        raise AssertionError("the audit passed")


def run(server: Server) -> None:
    # Only the log has the cause of a failed plan.
    errors = logging.StreamHandler()
    errors.addFilter(lambda record: bool(record.exc_info and isinstance(getattr(record.exc_info[1], "__cause__", None), MySQLError)))
    logging.basicConfig(level=logging.INFO, handlers=[errors])
    server.sql("CREATE DATABASE raw")
    for statement in SOURCES:
        server.sql(statement, "raw")
    with tempfile.TemporaryDirectory() as folder:
        # SQLMesh reads these when it is imported.
        os.environ.update(SQLMESH__DISABLE_ANONYMIZED_ANALYTICS="true", SQLMESH_HOME=f"{folder}/home", MAX_FORK_WORKERS="1")
        project = Project(server, Path(folder))
        project.context().create_external_models()
        build(project)
        promote(project)
        fail_audit(project)
