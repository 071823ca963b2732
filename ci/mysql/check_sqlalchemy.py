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

# Patterns of failing tests and their messages, by the limit that explains them.
LIMITS = {
    "constant defaults are shown evaluated": r"test_server_defaults\[Integer-default[346]-",
    "a generated column is STORED by default": r"ComputedReflectionTest.*_returns_(computed|persisted)",
    "READ UNCOMMITTED is READ COMMITTED": r"IsolationLevelTest.*test_(all_levels|non_default_isolation_level)\b.*READ UNCOMMITTED",
    "rows have no order without ORDER BY": r"WindowFunctionTest.*test_window_range(_numeric)?: AssertionError",
    "RETURNING is accepted": r"ReturningGuardsTest.*did not raise",
    "LIMIT accepts expressions": r"FetchLimitOffsetTest.*Unexpected success",
    "JSON numbers keep their digits": r"JSONTest.*_decimal1.*Unexpected success",
}
# SQLAlchemy runs 1,695 tests against a MySQL 8 server; it reserves sequences, RETURNING and others for MariaDB. The limits cover 21.
PASSES = 1674


def outcome(case: ElementTree.Element) -> str:
    name = f"{case.get('classname')}.{case.get('name')}"
    for failure in [*case.iter("failure"), *case.iter("error")]:
        text = f"{name}: {failure.get('message')}"
        if limit := next((limit for limit, pattern in LIMITS.items() if re.search(pattern, text)), None):
            return limit
        print(f"{text!r:.500}")
        return "unexplained"
    return "passed" if case.find("skipped") is None else "skipped"


def run(server: Server) -> None:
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
    assert counts["passed"] >= PASSES and not counts["unexplained"]
