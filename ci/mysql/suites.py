"""SQLAlchemy's dialect suite, from its source package. Every failure must be due to a limit in the migration guide."""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from collections import Counter
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

from servers import Server

# Patterns of failing tests, by the limit that explains them.
LIMITS: dict[str, str] = {}


def outcome(case: ElementTree.Element) -> str:
    name = f"{case.get('classname')}.{case.get('name')}"
    for failure in [*case.iter("failure"), *case.iter("error")]:
        if limit := next((limit for limit, pattern in LIMITS.items() if re.search(pattern, name)), None):
            return limit
        print(f"{name}: {failure.get('message')!r:.400}")
        return "unexplained"
    return "passed" if case.find("skipped") is None else "skipped"


def sqlalchemy(server: Server) -> None:
    for database in ("test", "test_schema", "test_schema_2"):
        server.sql(f"CREATE DATABASE {database}")
    with tempfile.TemporaryDirectory() as work:
        download = ["pip", "download", "--quiet", "--no-deps", "--no-binary", "sqlalchemy", f"sqlalchemy=={version('sqlalchemy')}"]
        subprocess.run([sys.executable, "-m", *download], cwd=work, check=True)
        subprocess.run(["tar", "--extract", "--strip-components=1", "--file", *Path(work).glob("*.tar.gz")], cwd=work, check=True)
        tests = ["pytest", "test/dialect/test_suite.py", "--dburi", server.url("test"), "--tb=no", "--junitxml=results.xml"]
        subprocess.run([sys.executable, "-m", *tests], cwd=work, stdout=subprocess.DEVNULL, timeout=3600)
        counts = Counter(map(outcome, ElementTree.parse(Path(work, "results.xml")).iter("testcase")))
    print(dict(counts))
    assert counts["passed"] >= 1700 and not counts["unexplained"]
