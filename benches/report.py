#!/usr/bin/env python3
"""Measures Stoa against DuckDB, Hyper and ClickHouse in one run, and regenerates the tables and the chart of docs/development/benchmarks.md.

That page describes the method. The exit code is 1 if a query fails or its results differ.
pip install duckdb pyarrow tpchgen-cli, tableauhyperapi for --hyper, and chdb for --clickhouse
"""

import argparse
import atexit
import contextlib
import dataclasses
import datetime
import hashlib
import importlib.metadata
import json
import os
import pathlib
import platform
import subprocess
import sys
import time
import unittest.mock
from collections.abc import Callable

import duckdb
import pyarrow
import pyarrow.parquet

import shapes
from report_page import MODES, TITLES, Load, Report, Timing, write
from suites.layouts import SHARD_KEYS

ROOT = pathlib.Path(__file__).resolve().parent.parent
DEFAULT_SUITES = "tpch,tpch:cluster,tpch:parquet,star,windows,logs"
TPCH_QUERY_FILES = ("reports", "joins", "shortcuts", "first_rows")
"""Suites that run other queries on the TPC-H tables."""
BASELINES = {mode: ["duckdb parquet"] if mode == "parquet" else ["duckdb file", "duckdb memory"] for mode in MODES}
"""The DuckDB configurations that each mode of Stoa is compared with. The fastest counts for each query."""

Tables = dict[str, pathlib.Path]
Query = Callable[[str], pyarrow.Table]
Peer = Callable[[str, pyarrow.Table], float]
"""The best time of a query whose result is known; 0 if the peer cannot run it."""


class PreparedDuckDB(shapes.DuckDB):
    """DuckDB with prepared statements, because Stoa caches its plans."""

    def __init__(self, database: str, threads: int) -> None:
        self.connection = duckdb.connect(database, config={"threads": threads, "autoinstall_known_extensions": False})
        self.connection.execute("SET enable_progress_bar = false; SET parquet_metadata_cache = true")
        self.text = self.statement = ""

    def load(self, table: str, file: pathlib.Path) -> None:
        super().load(table, file)
        self.connection.execute("CHECKPOINT")

    def query(self, text: str) -> pyarrow.Table:
        if text == self.text:
            return super().query(self.statement)
        # Not set during loading, where the order of the rows benefits zone maps.
        self.connection.execute(f"SET preserve_insertion_order = false; PREPARE measured AS {text}")
        result = super().query(text)
        # EXECUTE copies its result once more, which outweighs planning if there are many rows.
        self.text, self.statement = text, "EXECUTE measured" if result.num_rows <= 10_000 else text
        return result


class WithMySqlPreset(shapes.Stoa):
    """Stoa with case-insensitive text columns."""

    def __init__(self, args: argparse.Namespace, data: pathlib.Path) -> None:
        super().__init__(args, data)
        self.options += ["--compatibility", "mysql"]

    def load(self, table: str, file: pathlib.Path) -> None:
        output(self.stoa, "sql", *self.options, "-c", f"CREATE TABLE {table} AS SELECT * FROM read_parquet('{file}')")


STOAS: dict[str, type[shapes.Stoa]] = {"cluster": shapes.OnCluster, "mysql": WithMySqlPreset}


class Dataset(contextlib.ExitStack):
    """The engines that hold the tables of one suite. Leaving the context stops them."""

    def __init__(self, name: str, tables: Tables, args: argparse.Namespace) -> None:
        super().__init__()
        if name == "nested":
            self.enter_context(unittest.mock.patch.dict(os.environ, STOA_NATIVE_TYPES="true"))
        self.name, self.tables, self.args = name, tables, args
        self.folder: pathlib.Path = args.work / f"{name}-{args.scale:g}-loaded"
        self.folder.mkdir(exist_ok=True)
        self.load_seconds: dict[str, float] = {}
        self.sizes: dict[str, int] = {}

    def storage(self, name: str, build: str) -> pathlib.Path:
        """The path of a database, which is kept only if the same build finished loading it."""
        marker = self.folder / f"{name}.build"
        if self.args.reload or not (self.folder / name).exists() or not marker.exists() or marker.read_text() != build:
            for path in self.folder.glob(f"{name}*"):
                shapes.fresh(path)
        return self.folder / name

    def load(self, engine: shapes.Engine, name: str, build: str) -> None:
        marker = self.folder / f"{name}.build"
        if not marker.exists():
            began = time.perf_counter()
            for table, file in self.tables.items():
                engine.load(table, file)
            self.load_seconds[name] = time.perf_counter() - began
            marker.write_text(build)

    def views(self) -> str:
        return ";".join(f"CREATE OR REPLACE VIEW {table} AS SELECT * FROM read_parquet('{file}')" for table, file in self.tables.items())

    def open_stoa(self, mode: str) -> Query:
        name = mode or "stoa"
        build = f"{hashlib.sha256(self.args.stoa.read_bytes()).hexdigest()} {self.args.threads}"
        path = self.storage(name, build)
        layout = self.name if mode == "cluster" and self.name in SHARD_KEYS else None
        engine = STOAS.get(mode, shapes.Stoa)(argparse.Namespace(**vars(self.args), layout=layout), path)
        if isinstance(engine, shapes.OnCluster):
            atexit.unregister(engine.cluster.stop)
            self.callback(os.environ.pop, "STOA_SECRET")
            self.callback(engine.cluster.stop)
        self.callback(engine.end)
        if mode == "parquet":
            output(self.args.stoa, "sql", *engine.options, "-c", self.views())
        else:
            self.load(engine, name, build)
        if not mode:
            self.sizes[name] = sum(file.stat().st_size for file in path.rglob("*") if file.is_file())
        return engine.query

    def open_duckdb(self, configuration: str) -> Query:
        stored = configuration == "duckdb file"
        engine = PreparedDuckDB(str(self.storage("duck", duckdb.__version__)) if stored else ":memory:", self.args.threads)
        self.callback(engine.connection.close)
        if stored:
            self.load(engine, "duck", duckdb.__version__)
            self.sizes["duck"] = engine.connection.execute("SELECT block_size * used_blocks FROM pragma_database_size()").fetchall()[0][0]
        elif configuration == "duckdb parquet":
            engine.connection.execute(self.views())
        else:
            for table, file in self.tables.items():
                engine.load(table, file)
        return engine.query

    def open_hyper(self) -> Peer:
        from hyper_peer import Hyper
        engine = Hyper(shapes.fresh(self.folder / "hyper"))
        self.callback(engine.close)
        for table, file in self.tables.items():
            engine.load(table, file)
        return lambda text, _: engine.best_time(text, self.args.runs)

    def open_clickhouse(self) -> Peer:
        from clickhouse_peer import ClickHouse
        engine = ClickHouse(self.folder, self.args.threads)
        self.callback(engine.close)
        for table, file in self.tables.items():
            engine.load(table, file)
        return lambda text, expected: engine.best_time(text, self.args.runs, expected)

    def open_peers(self) -> dict[str, Peer]:
        # Hyper cannot store lists or structs.
        with_hyper = self.args.hyper and self.name != "nested"
        wanted = [("Hyper", with_hyper, self.open_hyper), ("ClickHouse", self.args.clickhouse, self.open_clickhouse)]
        return {name: start() for name, is_wanted, start in wanted if is_wanted}


def output(*command: str | pathlib.Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def generate(name: str, args: argparse.Namespace) -> tuple[Tables, dict[str, str]]:
    """The Parquet files of a suite, generated if they are missing, and its queries."""
    if name == "tpcds":
        return shapes.open_suite(str(args.tpcds.resolve()), args.scale, args.work)
    if name not in ("tpch", *TPCH_QUERY_FILES):
        return shapes.open_suite(name, args.scale, args.work)
    folder = args.work / f"tpch-{args.scale:g}"
    if not folder.exists():
        partial = shapes.fresh(args.work / "tpch-partial")
        installed = pathlib.Path(sys.executable).with_name("tpchgen-cli")
        output(installed if installed.exists() else installed.name, "parquet", "-s", f"{args.scale:g}", "--output-dir", partial)
        partial.rename(folder)
    tables, _ = shapes.open_suite(str(folder), args.scale, args.work)
    if name in TPCH_QUERY_FILES:
        return tables, shapes.named_queries(ROOT / f"benches/suites/{name}.sql")
    return tables, shapes.open_suite(str(ROOT / "datasets/tpch"), args.scale, args.work)[1]


def measure(suite: str, query: str, text: str, engines: dict[str, Query], peers: dict[str, Peer], runs: int) -> list[Timing]:
    """Times one query on all engines in turn. The warm-up run provides the results that are compared."""
    results: dict[str, pyarrow.Table] = {}
    times: dict[str, list[float]] = {name: [] for name in engines}
    failed: set[str] = set()
    for _ in range(1 + runs):
        for name in [name for name in engines if name not in failed]:
            try:
                began = time.perf_counter()
                result = engines[name](text)
                times[name].append(time.perf_counter() - began)
                results.setdefault(name, result)
                del result  # Otherwise it would be freed while the next engine is timed.
            except (RuntimeError, duckdb.Error) as error:
                print(f"{suite}, {query}, {name or 'stoa'}: {error}", file=sys.stderr)
                failed.add(name)
    timings = []
    for mode in [mode for mode in MODES if mode in engines]:
        timing = Timing(suite, mode, query)
        baselines = [name for name in BASELINES[mode] if name not in failed]
        if mode in failed or not baselines:
            timing.problem = f"failed in {'Stoa' if mode in failed else 'DuckDB'}"
        else:
            timing.stoa, timing.duckdb = min(times[mode][1:]), min(min(times[name][1:]) for name in baselines)
            timing.size_only = results[mode].num_rows > shapes.MAX_COMPARED_ROWS
            timing.problem = "" if shapes.same(results[mode], results[baselines[0]]) else "results differ"
            if not mode:
                timing.peers = {name: seconds for name, peer in peers.items() if (seconds := peer(text, results[baselines[0]]))}
        timings.append(timing)
    return timings


def run_suite(name: str, modes: list[str], args: argparse.Namespace, report: Report) -> None:
    began = time.perf_counter()
    tables, queries = generate(name, args)
    with Dataset("tpch" if name in TPCH_QUERY_FILES else name, tables, args) as dataset:
        engines = {mode: dataset.open_stoa(mode) for mode in modes}
        engines |= {baseline: dataset.open_duckdb(baseline) for baseline in sorted({each for mode in modes for each in BASELINES[mode]})}
        peers = dataset.open_peers() if "" in modes else {}
        print(f"{name}: loaded after {time.perf_counter() - began:.0f} s", file=sys.stderr)
        for query, text in queries.items():
            report.timings += measure(name, query, text, engines, peers, args.runs)
        if "" in modes and name == dataset.name:
            seconds, sizes = dataset.load_seconds, dataset.sizes
            rows = sum(pyarrow.parquet.read_metadata(file).num_rows for file in tables.values())
            report.loads.append(Load(name, rows, seconds.get("stoa"), seconds.get("duck"), sizes["stoa"], sizes["duck"]))
    print(f"{name}: finished after {time.perf_counter() - began:.0f} s", file=sys.stderr)


def setup(args: argparse.Namespace) -> dict[str, str]:
    cpuinfo = pathlib.Path("/proc/cpuinfo")
    lines = cpuinfo.read_text().splitlines() if cpuinfo.exists() else []
    cpu = next((line.partition(":")[2].strip() for line in lines if line.startswith("model name")), platform.processor())
    # A virtual machine may report only the family of its processor. The AVX-512 kernels need VBMI2, which early processors with AVX-512 lack.
    flags = next((line.split() for line in lines if line.startswith("flags")), [])
    cpu += " with AVX-512" if "avx512_vbmi2" in flags else " with AVX2" if "avx2" in flags else ""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    build = args.build or f"commit {output('git', '-C', ROOT, 'rev-parse', '--short', 'HEAD')}, release profile"
    optional = " --tpcds DIR" * bool(args.tpcds) + " --hyper" * args.hyper + " --clickhouse" * args.clickhouse
    return {
        "Date": datetime.date.today().isoformat(),
        "Machine": f"{cpu}, {os.cpu_count()} logical CPUs, {memory:.0f} GiB, {platform.system()} {platform.machine()}",
        "Stoa": f"{output(args.stoa, '--version').split()[-1]}, {build}",
        "DuckDB": duckdb.__version__,
        **({"Hyper": importlib.metadata.version("tableauhyperapi")} if args.hyper else {}),
        **({"ClickHouse": f"{importlib.import_module('chdb').engine_version} (chDB)"} if args.clickhouse else {}),
        "Options": f"`--suites {args.suites} --scale {args.scale:g} --runs {args.runs} --threads {args.threads}{optional}`",
    }


def arguments() -> tuple[argparse.Namespace, dict[str, list[str]]]:
    """The options, and the selected modes of each suite."""
    release = ROOT / "target/release/stoa"
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--work", type=pathlib.Path, required=True, help="directory for generated data and loaded databases")
    parser.add_argument("--stoa", type=pathlib.Path, default=release, help="binary to measure (default: the release build of this checkout)")
    parser.add_argument("--build", help="commit and profile of the binary; required with --stoa")
    parser.add_argument("--suites", default=DEFAULT_SUITES,
                        help=f"list of NAME[:cluster|:parquet|:mysql], from {', '.join(TITLES)} (default: %(default)s)")
    parser.add_argument("--tpcds", type=pathlib.Path, help="directory written by suites/tpcds.py at the same scale")
    parser.add_argument("--scale", type=float, default=1, help="scale factor of all suites (default: 1)")
    parser.add_argument("--runs", type=int, default=2, help="timed runs per query (default: 2)")
    parser.add_argument("--threads", type=int, default=os.cpu_count(), help="threads per engine (default: all CPUs)")
    parser.add_argument("--hyper", action="store_true", help="also time Hyper, which uses all CPUs")
    parser.add_argument("--clickhouse", action="store_true", help="also time ClickHouse")
    parser.add_argument("--reload", action="store_true", help="load the databases again, to measure load times")
    parser.add_argument("--generate-only", action="store_true", help="generate the Parquet files and exit")
    parser.add_argument("--render-only", action="store_true", help="write the page and the chart from the last run's report.json")
    parser.add_argument("--docs", type=pathlib.Path, default=ROOT / "docs", help="output directory (default: docs)")
    args = parser.parse_args()
    args.work, args.stoa = args.work.resolve(), args.stoa.resolve()
    suites: dict[str, list[str]] = {}
    for item in dict.fromkeys(args.suites.split(",")):
        name, _, mode = item.partition(":")
        if name not in TITLES or mode not in MODES:
            parser.error(f"unknown suite '{item}'")
        suites.setdefault(name, []).append(mode)
    for invalid, message in [
        (min(args.runs, args.threads, args.scale) <= 0, "--runs, --threads and --scale must be positive"),
        ("tpcds" in suites and not args.tpcds, "the suite tpcds requires --tpcds"),
        (":cluster" in args.suites and args.threads != os.cpu_count(), "a cluster uses all CPUs: omit --threads or the :cluster suites"),
        (args.stoa != release.resolve() and not args.build, "--stoa requires --build"),
        (not (args.generate_only or args.render_only or args.stoa.is_file()), f"{args.stoa} does not exist"),
    ]:
        if invalid:
            parser.error(message)
    return args, suites


def main() -> int:
    args, suites = arguments()
    args.work.mkdir(parents=True, exist_ok=True)
    if args.generate_only:
        for name in suites:
            generate(name, args)
        return 0
    saved = args.work / "report.json"
    if args.render_only:
        report = Report.from_json(saved.read_text())
    else:
        report = Report(setup(args), f"scale {args.scale:g}, {args.threads} threads", [], [])
        for name, modes in suites.items():
            run_suite(name, modes, args, report)
            saved.write_text(json.dumps(dataclasses.asdict(report), indent=1))
    write(report, (ROOT / "docs/development/benchmarks.md").read_text(), args.docs)
    problems = [timing for timing in report.timings if timing.problem]
    for timing in problems:
        print(f"{timing.title}, {timing.query}: {timing.problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
