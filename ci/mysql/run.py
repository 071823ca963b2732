"""Runs unmodified MySQL tools against Stoa. `.ci/run migration` runs a short selection, and `.ci/run migration_full` everything."""

from __future__ import annotations

import argparse
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import check_alembic
import check_django
import check_dlt
import check_odbc
import check_sqlalchemy
import dumps
import schemas
import servers


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", required=True)
    parser.add_argument("--tools", required=True, type=Path, help="directory with the unpacked Debian packages, and the samples in samples/")
    parser.add_argument("--full", action="store_true", help="include Sakila, world and SQLAlchemy's dialect suite")
    parser.add_argument("only", nargs="*", help="names of the checks to run")
    args = parser.parse_args()
    with ExitStack() as stack:
        stoa, reference = stack.enter_context(servers.stoa(args.stoa)), stack.enter_context(servers.mariadb())
        checks: dict[str, Callable[[], None]] = {
            "schemas": lambda: schemas.applications(stoa, reference, args.tools, args.stoa, args.full),
            "django": lambda: check_django.run(stoa, reference),
            "alembic": lambda: check_alembic.run(stoa),
            "dlt": lambda: check_dlt.run(stoa),
            "odbc": lambda: check_odbc.run(stoa, reference),
            "dumps": lambda: dumps.run(args.stoa, args.full),
        }
        if args.full:
            checks["samples"] = lambda: schemas.samples(stoa, reference, args.tools / "samples")
            checks["sqlalchemy"] = lambda: check_sqlalchemy.run(stoa)
        if failed := [name for name in args.only or checks if not passes(name, checks[name])]:
            raise SystemExit(f"failed: {', '.join(failed)}")


def passes(name: str, check: Callable[[], None]) -> bool:
    began = time.monotonic()
    try:
        check()
    except Exception:
        traceback.print_exc(limit=-4, chain=False)
        return False
    print(f"ok {name} ({time.monotonic() - began:.0f} s)", flush=True)
    return True


if __name__ == "__main__":
    main()
