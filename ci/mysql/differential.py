"""Compares the functions and operators of the MySQL dialect with MariaDB.

Usage: differential.py STOA_BINARY [CASE_FILE ...]

Each line of cases/*.txt is one of:

    pool NAME TYPE: a ; b ; c      Values, and the type of a column that holds them. All files share the pools.
    setup STATEMENT                Runs on both servers.
    LEFT({text}, {count})          An expression, evaluated for combinations of values, both as constants and as columns.
    SELECT ...                     A query, also with WITH. Rows are compared in order.
      reference: EXPRESSION        What MariaDB runs for the preceding case, where it differs from MySQL 8. {0} is the first value.
      differs: REASON              The preceding case is a known difference. It fails if the servers agree.
    unsupported NAME ...: REASON   Functions that Stoa must refuse.
    untested NAME ...: REASON      Functions whose results cannot be compared.

Values are compared as the bytes of the text protocol, and floating-point results to 12 digits. Any two errors are equal.
A run of all files also checks that they mention every function in MariaDB's information_schema.SQL_FUNCTIONS.
"""

from __future__ import annotations

import argparse
import itertools
import random
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pymysql
from pymysql.constants import CR, FIELD_TYPE
from servers import Server, mariadb, stoa

FILES = sorted((Path(__file__).parent / "cases").glob("*.txt"))
SLOT = re.compile(r"\{([a-z_][a-z_0-9]*)\}")
MAX_COMBINATIONS = 64


@dataclass(frozen=True)
class Error:
    message: str = field(compare=False)


Value = bytes | Error | None


@dataclass
class Case:
    file: Path
    line: int
    text: str
    notes: dict[str, str] = field(default_factory=dict)


class Suite:
    def __init__(self) -> None:
        self.types: dict[str, str] = {}
        self.pools: dict[str, list[str]] = {}
        self.cases: list[Case] = []
        self.listed: dict[str, set[str]] = {"unsupported": set(), "untested": set()}
        for file in FILES:
            for number, line in enumerate(file.read_text(encoding="utf-8").splitlines(), 1):
                self.read(Case(file, number, line.strip()))

    def read(self, case: Case) -> None:
        if match := re.fullmatch(r"pool (\w+) (.+?): (.+)", case.text):
            if match[1] in self.pools:
                raise SystemExit(f"{case.file.name}:{case.line}: pool {match[1]} is defined twice")
            self.types[match[1]], self.pools[match[1]] = match[2], match[3].split(" ; ")
        elif match := re.fullmatch(r"(unsupported|untested) (.+?): .+", case.text):
            self.listed[match[1]].update(match[2].upper().split())
        elif match := re.fullmatch(r"(reference|differs): (.+)", case.text):
            self.cases[-1].notes[match[1]] = match[2]
        elif case.text and not case.text.startswith("#"):
            self.cases.append(case)

    def combinations(self, pools: list[str]) -> list[tuple[str, ...]]:
        rows = list(itertools.product(*(self.pools[name] for name in pools)))
        return rows if len(rows) <= MAX_COMBINATIONS else random.Random(0).sample(rows, MAX_COMBINATIONS)


class Session:
    def __init__(self, server: Server) -> None:
        server.sql("CREATE DATABASE differential")
        self.cursor: Any = server.connect("differential", conv={}, use_unicode=False).cursor()
        self.tables: set[str] = set()

    def query(self, text: str) -> list[list[Value]] | Error:
        try:
            self.cursor.execute(text)
        except pymysql.DatabaseError as error:
            if error.args[0] == CR.CR_SERVER_LOST or "internal error" in str(error):
                raise SystemExit(f"{text}: {error}") from error
            return Error(str(error))
        floats = [column[1] in (FIELD_TYPE.FLOAT, FIELD_TYPE.DOUBLE) for column in self.cursor.description or ()]
        return [[rounded(value) if value and is_float else value for value, is_float in zip(row, floats, strict=True)] for row in self.cursor]

    def values(self, batch: str, singles: list[str]) -> list[Value]:
        """The values of a query. If it fails, each value is computed separately."""
        rows = self.query(batch)
        if not isinstance(rows, Error):
            return [value for row in rows for value in row]
        return [result if isinstance(result, Error) else result[0][0] for result in map(self.query, singles)]

    def evaluate(self, suite: Suite, template: str, pools: list[str]) -> list[Value]:
        """The results for constants, followed by those for columns."""
        rows = suite.combinations(pools)
        constants = [filled(template, row) for row in rows]
        results = self.values("SELECT " + ", ".join(constants), [f"SELECT {constant}" for constant in constants])
        if not pools:
            return results
        table, columns = "pool_" + "_".join(pools), tuple(f"c{at}" for at in range(len(pools)))
        if table not in self.tables:
            self.tables.add(table)
            definitions = ", ".join(f"{column} {suite.types[pool]} NULL" for column, pool in zip(columns, pools, strict=True))
            self.cursor.execute(f"CREATE TABLE {table} (id INT, {definitions})")
            self.cursor.execute(f"INSERT INTO {table} VALUES " + ", ".join(f"({at}, {', '.join(row)})" for at, row in enumerate(rows)))
        select = f"SELECT {filled(template, columns)} FROM {table}"
        return results + self.values(f"{select} ORDER BY id", [f"{select} WHERE id = {at}" for at in range(len(rows))])


def rounded(value: bytes) -> bytes:
    return b"%.12g" % (float(value) + 0.0)


def filled(template: str, values: tuple[str, ...]) -> str:
    remaining = iter(values)
    numbered = re.sub(r"\{(\d)\}", lambda slot: values[int(slot[1])], template) if values and not SLOT.search(template) else template
    return SLOT.sub(lambda _: next(remaining), numbered)


def differences(suite: Suite, case: Case, tested: Session, reference: Session) -> Iterator[str]:
    other = case.notes.get("reference", case.text)
    if case.text.startswith("setup "):
        tested.cursor.execute(case.text.removeprefix("setup "))
        reference.cursor.execute(other.removeprefix("setup "))
        return
    pools = SLOT.findall(case.text)
    rows = suite.combinations(pools)
    labels = [filled(case.text, row) for row in rows]
    results: list[tuple[object, object]]
    if re.match(r"(SELECT|WITH)\b", case.text):
        results = [(tested.query(filled(case.text, row)), reference.query(filled(other, row))) for row in rows]
    else:
        labels += [f"{label} over columns" for label in labels if pools]
        results = list(zip(tested.evaluate(suite, case.text, pools), reference.evaluate(suite, other, pools), strict=True))
    for label, (got, expected) in zip(labels, results, strict=True):
        if got != expected:
            yield f"{label}: got {got!r}, expected {expected!r}"


def coverage(suite: Suite, tested: Session, reference: Server) -> Iterator[str]:
    called = {name.upper() for case in suite.cases for name in re.findall(r"(\w+)\(", case.text)}
    functions = {name for (name,) in reference.sql("SELECT `function` FROM information_schema.sql_functions")}
    if missing := functions.difference(called, *suite.listed.values()):
        yield "functions without a case: " + " ".join(sorted(missing))
    for name in sorted(suite.listed["unsupported"]):
        result = tested.query(f"SELECT {name}()")
        if not isinstance(result, Error) or not re.search("not exist|not supported", result.message):
            yield f"{name} is listed as unsupported, but gave {result!r}"


def failures(server: Server, reference: Server, files: list[str]) -> Iterator[str]:
    suite, sessions = Suite(), (Session(server), Session(reference))
    for case in suite.cases:
        if files and case.file.stem not in files:
            continue
        found, place = list(differences(suite, case, *sessions)), f"{case.file.name}:{case.line}"
        if "differs" in case.notes and not found:
            yield f"{place}: {case.text} is listed as a difference, but the servers agree"
        elif "differs" not in case.notes and found:
            yield "\n  ".join([f"{place}: {len(found)} differences", *found[:3]])
    if not files:
        yield from coverage(suite, sessions[0], reference)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("files", nargs="*", type=lambda path: Path(path).stem)
    options = parser.parse_args()
    if unknown := set(options.files) - {file.stem for file in FILES}:
        parser.error(f"unknown case files: {sorted(unknown)}")
    count = 0
    with mariadb() as reference, stoa(options.binary) as server:
        for failure in failures(server, reference, options.files):
            print(failure, flush=True)
            count += 1
    raise SystemExit(f"{count} failures" if count else 0)


if __name__ == "__main__":
    main()
