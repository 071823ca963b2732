"""The record of a run: its violations, the errors that it tolerated, and the periods in which the cluster was disturbed."""

import math
import re
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from waiting import poll

# How long the cluster and the workloads may take to recover, and a statement to return, in seconds.
DEADLINE = 180
PRINTED_REPEATS = 3


class Violation(Exception):
    """Stoa broke a promise."""


class Interrupted(Exception):
    """A statement failed in a way that the manual allows."""

    def __init__(self, message: str, may_have_committed: bool) -> None:
        super().__init__(message)
        self.may_have_committed = may_have_committed


def require(condition: object, message: str) -> None:
    if not condition:
        raise Violation(message)


def require_rows(what: str, found: list[tuple[object, ...]], expected: list[tuple[object, ...]]) -> None:
    """Compares rows in any order."""
    extra, missing = Counter(found) - Counter(expected), Counter(expected) - Counter(found)
    require(not extra and not missing, f"{what}: {extra.total()} extra rows {list(extra)[:3]}, {missing.total()} missing rows {list(missing)[:3]}")


def wait_until(what: str, condition: Callable[[], object]) -> None:
    try:
        poll(what, condition, Interrupted, DEADLINE)
    except TimeoutError as error:
        raise Violation(str(error)) from error


def without_numbers(message: str) -> str:
    return re.sub(r"(?<!error )\b\d[\d.:]*", "N", message)[:240]


class Journal:
    def __init__(self) -> None:
        self.violations: Counter[str] = Counter()
        self.tolerated: Counter[str] = Counter()
        self.calm_since = 0.0
        self.disturbances: list[tuple[float, float]] = []
        self.lock = threading.Lock()

    def say(self, message: str) -> None:
        """Prints a line with the time in UTC, as in the logs of the nodes."""
        with self.lock:
            print(time.strftime("%H:%M:%S", time.gmtime()), message, flush=True)

    def violate(self, message: str) -> None:
        kind = without_numbers(message)
        with self.lock:
            self.violations[kind] += 1
        if self.violations[kind] <= PRINTED_REPEATS:
            self.say(f"VIOLATION {message}")

    def tolerate(self, message: str) -> None:
        with self.lock:
            self.tolerated[without_numbers(message)] += 1

    @contextmanager
    def recording(self, who: str) -> Iterator[None]:
        """Records an exception as a violation, so that the run goes on and can find others."""
        try:
            yield
        except (Violation, Interrupted) as error:
            self.violate(f"{who}: {error}")
        except Exception as error:
            self.violate(f"{who}: {error!r}\n{traceback.format_exc()}")

    @contextmanager
    def disturbance(self) -> Iterator[None]:
        began, self.calm_since = time.time(), math.inf
        yield
        self.calm_since = time.time()
        self.disturbances.append((began, self.calm_since))

    def was_disturbed(self, instant: float) -> bool:
        return any(began <= instant <= ended for began, ended in self.disturbances)

    def is_calm(self, since: float) -> bool:
        return self.calm_since <= since
