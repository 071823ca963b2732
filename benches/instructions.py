#!/usr/bin/env python3
"""Counts instructions with Valgrind and compares them with benches/instructions.json. Unlike times, counts do not depend on machine load.

Kernels are counted per block of 1,024 rows. With --stoa, queries are counted too: one warm run on one thread, over TPC-H at scale 0.05.
The exit code is 1 if a count has grown by more than 5%, or if the cases differ from the recorded ones. Counts from another compiler or
instruction set are only reported.
"""

import argparse
import json
import os
import pathlib
import platform
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
BASELINE = ROOT / "benches/instructions.json"
TOLERANCE = 1.05
WARM_RUNS = 4

Counts = dict[str, int]


def output(*command: str | pathlib.Path, cwd: pathlib.Path = ROOT) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, cwd=cwd).stdout


def total(profile: pathlib.Path) -> int:
    return int(re.findall(r"^summary: (\d+)", profile.read_text(), re.MULTILINE)[0])


def count_kernels(work: pathlib.Path) -> tuple[str, Counts]:
    """The instruction set level under Valgrind, which has no AVX-512, and the counts."""
    # Incremental builds split the code differently, which changes inlining.
    os.environ["CARGO_INCREMENTAL"] = "0"
    messages = output("cargo", "build", "--release", "--locked", "-p", "stoa-kernel-cases", "--message-format=json-render-diagnostics")
    program = next(path for line in messages.splitlines() if (path := json.loads(line).get("executable")))
    function = "count_kernels::counted"
    options = [f"--toggle-collect={function}", f"--dump-after={function}", "--callgrind-out-file=kernel"]
    level, *names = output("valgrind", "-q", "--tool=callgrind", *options, program, cwd=work).splitlines()
    return level, {name: total(work / f"kernel.{number}") for number, name in enumerate(names, 1)}


def queries() -> dict[str, str]:
    tpch = {f"q{n:02}": (ROOT / f"datasets/tpch/queries/q{n:02}.sql").read_text().strip().rstrip(";") for n in (1, 3, 6, 9, 13, 18)}
    return tpch | {
        "q06 on Parquet": tpch["q06"].replace("lineitem", "read_parquet('lineitem.parquet')"),
        "q17 on Parquet": (ROOT / "datasets/tpch/queries/q17.sql").read_text().strip().rstrip(";").replace("lineitem", "'lineitem.parquet'"),
        "sums": "SELECT sum(l_linenumber), avg(l_suppkey), sum(l_quantity) FROM lineitem",
        "string IN": "SELECT count(*) FROM lineitem WHERE l_comment IN ('carefully final deposits', ' furiously')",
        "distinct strings": "SELECT count(DISTINCT l_comment) FROM lineitem",
    }


def count_queries(stoa: pathlib.Path, work: pathlib.Path) -> Counts:
    options = ["--data", "data", "--threads", "1"]
    output(stoa, "tpch", *options, "--scale", "0.05", "--queries", "6", cwd=work)
    output(stoa, "sql", *options, "-c", "COPY lineitem TO 'lineitem.parquet'", cwd=work)

    def count(text: str, runs: int) -> int:
        tool = ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=query", "--log-file=valgrind.log"]
        output(*tool, stoa, "sql", *options, "--format", "none", "--command=" + ";".join([text] * runs), cwd=work)
        return total(work / "query")

    # The difference leaves out startup, planning and the first verification of checksums.
    return {name: (count(text, 2 + WARM_RUNS) - count(text, 2)) // WARM_RUNS for name, text in queries().items()}


def compare(counts: Counts, recorded: Counts) -> bool:
    """Prints the changes, and returns whether they are acceptable."""
    passed = True
    for name in counts | recorded:
        new, old = counts.get(name, 0), recorded.get(name, 0)
        problem = "not recorded" if not old else "not counted" if not new else "REGRESSION" if new > old * TOLERANCE else ""
        print(f"{name:36} {old:13,} {new:13,} {new / old - 1 if old else 0:+8.1%} {problem}".rstrip())
        passed &= not problem
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", type=pathlib.Path, help="a dist build of this checkout, to count queries")
    parser.add_argument("--record", action="store_true", help="make these counts the baseline")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as work:
        level, kernels = count_kernels(pathlib.Path(work))
        sections = {"kernels": kernels} | ({"queries": count_queries(args.stoa.resolve(), pathlib.Path(work))} if args.stoa else {})
    build = f"Rust {output('rustc', '--version').split()[1]}, {platform.machine()}, {level}"
    baseline = json.loads(BASELINE.read_text())
    passed = True
    for name, counts in sections.items():
        recorded = baseline.get(name, {"build": build, "counts": {}})
        print(f"{name:36} {'recorded':>13} {'now':>13}")
        acceptable = compare(counts, recorded["counts"])
        if recorded["build"] == build:
            passed &= acceptable
        else:
            print(f"Not enforced: the baseline is for {recorded['build']}, and this is {build}.")
        baseline[name] = {"build": build, "counts": counts}
    if args.record:
        BASELINE.write_text(json.dumps(baseline, indent=1) + "\n")
    elif not passed:
        print("If the change is intended, run benches/instructions.py --record.")
    return 0 if passed or args.record else 1


if __name__ == "__main__":
    sys.exit(main())
