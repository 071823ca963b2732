"""Runs the SQL examples of the manual and checks its relative links.

Without PAGE arguments, it also checks that each page is linked from docs/README.md or from the README.md of its folder, and that every
path into the manual that a tracked file mentions exists.

The `sql` blocks of a page run in order, in one session, on a fresh data directory. A `csv` block directly after one is the expected
result of its last statement. These comments, each on a line of its own, change that:

    <!-- test: cluster -->       run the page on a local cluster with three leaves
    <!-- test: skip, REASON -->  do not run the next block
    <!-- test: error -->         the next block must fail; later blocks do not see its effects
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import textwrap
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parent.parent
INDEX = ROOT / "docs/README.md"
FENCE = re.compile(r"^ *(?P<fence>`{3,})(?P<language>\w*)[^`\n]*\n(?P<body>.*?)^ *(?P=fence) *$", re.MULTILINE | re.DOTALL)
DIRECTIVE = re.compile(r"^ *<!-- test: (.*?) -->$", re.MULTILINE)
CODE_SPAN = re.compile(r"(`+)(?:(?!\n\n).)+?\1", re.DOTALL)
LINK = re.compile(r'(?:\]\(|\b(?:src|href)="|^\[[^\]^\n]+\]: +)([^\s)"]+)', re.MULTILINE)
FOREIGN_URL = re.compile(r'https?://(?!github\.com/stoa-db/stoa/)[^\s)"]+')
MANUAL_PATH = re.compile(r"(?<![\w-])docs/[\w./-]*\w")
MARKER = "end_of_example"
TIMEOUT_SECONDS = 120


@dataclass
class Example:
    """A `sql` block and its expected outcome."""

    line: int
    sql: str
    must_fail: bool
    expected: str | None


@dataclass
class Link:
    """A relative link, as written and resolved."""

    line: int
    text: str
    target: Path
    anchor: str


def line_at(text: str, offset: int) -> int:
    """The line number of an offset, from 1."""
    return text.count("\n", 0, offset) + 1


def without(pattern: re.Pattern[str], text: str) -> str:
    """Removes the matches of a pattern and preserves line numbers."""
    return pattern.sub(lambda match: "\n" * match[0].count("\n"), text)


@cache
def anchors(page: Path) -> set[str]:
    """The anchors that GitHub generates for the headings of a page."""
    headings = re.findall(r"^#+ +(.*?) *$", without(FENCE, page.read_text("utf-8")), re.MULTILINE)
    slugs = Counter(re.sub(r"\]\(.*?\)|[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{slug}-{n}" if n else slug for slug, count in slugs.items() for n in range(count)}


def relative_links(page: Path) -> Iterator[Link]:
    """Yields the links of a page that have no URL scheme."""
    prose = without(CODE_SPAN, without(FENCE, page.read_text("utf-8")))
    for link in LINK.finditer(prose):
        if not re.match(r"[a-z][a-z0-9+]*:", link[1]):
            path, _, anchor = unquote(link[1]).partition("#")
            yield Link(line_at(prose, link.start()), link[1], (page.parent / path if path else page).resolve(), anchor)


def check_links(page: Path) -> Iterator[tuple[int, str]]:
    """Yields the line and a message for each broken relative link."""
    for link in relative_links(page):
        if not link.target.exists():
            yield link.line, f"link target does not exist: {link.text}"
        elif link.anchor and link.target.suffix == ".md" and link.anchor not in anchors(link.target):
            yield link.line, f"anchor does not exist: {link.text}"


def check_index() -> Iterator[tuple[Path, int, str]]:
    """Yields each page that neither the manual's index nor its folder's index links to."""
    for page in tracked_files("docs/*.md"):
        indexes = [index for index in (INDEX, page.with_name(INDEX.name)) if index != page and index.exists()]
        if page != INDEX and not any(link.target == page for index in indexes for link in relative_links(index)):
            yield page, 1, f"page is missing from the index: add it to {os.path.relpath(indexes[-1] if indexes else INDEX)}"


def check_mentions() -> Iterator[tuple[Path, int, str]]:
    """Yields each dead path into the manual, in comments, strings and prose alike. Binary files are skipped."""
    for file in tracked_files("*"):
        content = file.read_bytes()
        if b"docs/" not in content or b"\0" in content:
            continue
        text = without(FOREIGN_URL, content.decode("utf-8", "replace"))
        for path in MANUAL_PATH.finditer(text):
            if not (ROOT / path[0]).exists():
                yield file, line_at(text, path.start()), f"path does not exist: {path[0]}"


def parse_examples(text: str) -> Iterator[Example]:
    """Yields the examples of a page that are not skipped."""
    for block in FENCE.finditer(text):
        comment = DIRECTIVE.match(text[: block.start()].rstrip().rpartition("\n")[2])
        directive = comment[1] if comment else ""
        if block["language"] != "sql" or directive.startswith("skip, "):
            continue
        following = FENCE.match(text[block.end() :].lstrip())
        expected = textwrap.dedent(following["body"]) if following and following["language"] == "csv" else None
        yield Example(line_at(text, block.start()), block["body"], directive == "error", expected)


def run_stoa(stoa: Path, directory: Path, arguments: list[str], script: str = "") -> subprocess.CompletedProcess[str]:
    """Runs the binary without the caller's settings, which could point it at real data."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("STOA_", "AWS_"))}
    environment |= {"HOME": str(directory), "STOA_FSYNC": "0", "AWS_EC2_METADATA_DISABLED": "true"}
    return subprocess.run(
        [str(stoa), *arguments], input=script, cwd=directory, env=environment, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS
    )


@contextmanager
def local_cluster(stoa: Path, directory: Path) -> Iterator[list[str]]:
    """Starts a cluster and yields the options that connect to it."""
    try:
        started = run_stoa(stoa, directory, ["cluster", "start", "--dir", "cluster", "--leaves", "3", "--files", str(directory)])
        if started.returncode != 0:
            raise subprocess.SubprocessError(f"could not start a cluster: {started.stderr}")
        cluster = json.loads((directory / "cluster" / "cluster.json").read_text())
        yield ["--connect", cluster["nodes"][0]["address"], "--secret", cluster["secret"]]
    finally:
        run_stoa(stoa, directory, ["cluster", "stop", "--dir", "cluster"])


def run_session(stoa: Path, examples: list[Example], on_cluster: bool) -> Iterator[tuple[int, str]]:
    """Runs examples in a new database, and yields the line and a message for each unexpected outcome."""
    script = ""
    for example in examples:
        # The padding makes the line numbers in error messages those of the page.
        script += "\n" * (example.line - script.count("\n")) + f"{example.sql}; SELECT 1 AS {MARKER};"
    with tempfile.TemporaryDirectory(prefix="stoa-manual-") as name:
        directory = Path(name)
        with local_cluster(stoa, directory) if on_cluster else nullcontext(["--data", "stoa-data"]) as options:
            result = run_stoa(stoa, directory, ["sql", *options, "--format", "csv", "--file", "-"], script)
    outputs = result.stdout.split(f"{MARKER}\n1\n")[:-1]
    for example, output in zip(examples, outputs, strict=False):
        if example.must_fail:
            yield example.line, "example succeeded, but an error was expected"
        elif example.expected is not None and not f"\n{output}".endswith(f"\n{example.expected}"):
            yield example.line, f"expected:\n{example.expected}but got:\n{output}"
    if result.returncode != 0 or len(outputs) < len(examples):
        failed = examples[min(len(outputs), len(examples) - 1)]
        if not (failed.must_fail and result.returncode == 1):
            yield failed.line, f"example failed with exit code {result.returncode}: {result.stderr.strip()}"


def check_examples(stoa: Path, examples: list[Example], on_cluster: bool) -> list[tuple[int, str]]:
    """Checks the examples of a page. `stoa sql` exits at an error, so each failing example gets its own replay of the preceding ones."""
    passing = [example for example in examples if not example.must_fail]
    replays = [[*(before for before in passing if before.line < example.line), example] for example in examples if example.must_fail]
    for session in [passing, *replays]:
        try:
            if session and (problems := list(run_session(stoa, session, on_cluster))):
                return problems
        except subprocess.SubprocessError as error:
            return [(session[0].line, str(error))]
    return []


def tracked_files(pattern: str) -> list[Path]:
    """The files that git tracks and that match a pattern."""
    names = subprocess.check_output(["git", "ls-files", "-z", pattern], cwd=ROOT, encoding="utf-8")
    return [ROOT / name for name in names.split("\0") if (ROOT / name).is_file()]


def main() -> int:
    """Checks the pages and returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--stoa", type=Path, required=True, metavar="BINARY", help="the stoa binary to test")
    parser.add_argument("pages", type=Path, nargs="*", metavar="PAGE", help="pages to check (default: all tracked Markdown files)")
    arguments = parser.parse_args()
    pages = arguments.pages or tracked_files("*.md")
    total = failures = 0
    if not arguments.pages:
        for file, line, message in [*check_index(), *check_mentions()]:
            print(f"{os.path.relpath(file)}:{line}: {message}")
            failures += 1
    for page in pages:
        text = page.read_text("utf-8")
        examples = list(parse_examples(text))
        on_cluster = "cluster" in DIRECTIVE.findall(without(FENCE, text))
        total += len(examples)
        for line, message in [*check_links(page), *check_examples(arguments.stoa.resolve(), examples, on_cluster)]:
            print(f"{os.path.relpath(page)}:{line}: {message}")
            failures += 1
    print(f"pages: {len(pages)}, examples: {total}, failures: {failures}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
