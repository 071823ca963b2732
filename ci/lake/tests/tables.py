"""All histories by name. `python tables.py FOLDER [PATTERN...]` writes those that the folder lacks.

LAKE_SEED selects other random histories.
"""

import os
import sys
import time
import traceback
from contextlib import ExitStack
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

import python_delta
import python_iceberg
import spark_delta
import spark_iceberg
from histories import History
from spark import session

SEED = os.environ.get("LAKE_SEED", "0")
MODULES = [python_iceberg, python_delta, spark_iceberg, spark_delta]
WRITERS = {f"{module.__name__}_{name}": write for module in MODULES for name, write in module.HISTORIES.items()}
READABLE = [name for name in WRITERS if "refused" not in name]


def write_missing(root, names):
    """Returns the names of the histories whose writer failed."""
    root.mkdir(parents=True, exist_ok=True)
    failed = []
    with ExitStack() as stack:
        spark = cache(lambda: stack.enter_context(session(root)))
        for name in names:
            history, began = History(root / name), time.monotonic()
            if history.steps:
                continue
            try:
                WRITERS[name](*([spark()] if name.startswith("spark") else []), history.begin(), SEED)
                history.finish()
                print(f"{name}: {len(history.steps)} steps in {time.monotonic() - began:.0f} s", flush=True)
            except Exception:
                print(f"{name} failed after {history.steps[-1:]}: {traceback.format_exc(-4)[:3000]}", flush=True)
                failed.append(name)
    return failed


if __name__ == "__main__":
    selected = [name for pattern in sys.argv[2:] or ["*"] for name in WRITERS if fnmatch(name, pattern)]
    sys.exit(bool(write_missing(Path(sys.argv[1]).resolve(), selected)))
