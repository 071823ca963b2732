"""Compares labelled results of Stoa with those of MariaDB."""

from __future__ import annotations

from itertools import zip_longest
from typing import Any

Results = dict[str, list[Any]]


def assert_equal(stoa: Results, reference: Results) -> None:
    """Reports the first differing row of each result."""
    differences = []
    for label in reference | stoa:
        rows = zip_longest(stoa.get(label, ["missing"]), reference.get(label, ["missing"]))
        if pair := next((pair for pair in rows if pair[0] != pair[1]), None):
            differences.append(f"{label}\n  Stoa:    {pair[0]!r:.500}\n  MariaDB: {pair[1]!r:.500}")
    assert not differences, "\n".join(differences)
