"""Alembic: autogenerate finds nothing in a matching schema, and its migration of a changed one converges."""

from __future__ import annotations

from typing import Any

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata, produce_migrations
from alembic.migration import MigrationContext
from alembic.operations import Operations
from servers import Server


def model(changed: bool) -> Any:
    metadata = sa.MetaData()
    sa.Table(
        "customers",
        metadata,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("email", sa.String(200 if changed else 80), nullable=changed, unique=not changed, comment="it's the login"),
        sa.Column("active", sa.Boolean, server_default=sa.text("1")),
        sa.Column("tier", sa.Enum("low", "high"), index=changed),
        sa.Column("created", sa.DateTime, server_default=sa.func.now()),
        sa.Column("points", sa.Integer, nullable=False) if changed else sa.Column("notes", sa.Text),
        comment="buyers" if changed else None,
    )
    sa.Table(
        "orders",
        metadata,
        sa.Column("id", sa.BigInteger, primary_key=True),
        sa.Column("customer", sa.ForeignKey("customers.id", ondelete="CASCADE" if changed else None)),
        sa.Column("total", sa.Numeric(12 if changed else 8, 2), index=not changed),
        sa.Column("reference", sa.String(20), unique=changed),
    )
    return metadata


def run(server: Server) -> None:
    server.sql("CREATE DATABASE alembic")
    with sa.create_engine(server.url("alembic")).begin() as connection:
        context = MigrationContext.configure(connection, opts={"compare_type": True})
        for number, changed in enumerate((False, True, False), 1):
            steps = produce_migrations(context, model(changed)).upgrade_ops.ops
            assert steps
            for step in steps:
                for operation in getattr(step, "ops", [step]):
                    Operations(context).invoke(operation)
            assert not (left := compare_metadata(context, model(changed))), left
            connection.execute(model(changed).tables["customers"].insert(), {"email": str(number)} | ({"points": 1} if changed else {}))
        assert connection.exec_driver_sql("SELECT email, active FROM customers ORDER BY id").all() == [("1", 1), ("2", 1), ("3", 1)]
