"""The CPU time of other processes, including their threads that have exited. Needs Linux."""

import time
from collections.abc import Callable

IDLE_WAIT_SECONDS = 0.005


def cpu_seconds(pids: list[int]) -> list[float]:
    """The CPU time of each process so far."""
    # A clock omits the current time slices of running threads, which can be all of a short query, so let them go idle.
    time.sleep(IDLE_WAIT_SECONDS)
    return [time.clock_gettime(~pid << 3 | 2) for pid in pids]  # The ID that clock_getcpuclockid(3) returns.


def cpu_time(pids: list[int], run: Callable[[], object]) -> float:
    """The CPU seconds that the processes use during `run`."""
    began = sum(cpu_seconds(pids))
    run()
    return sum(cpu_seconds(pids)) - began
