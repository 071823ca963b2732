"""Polling for the checks that run a cluster."""

import time
from collections.abc import Callable

# The pause doubles between these bounds, in seconds.
FIRST_PAUSE, LONGEST_PAUSE = 0.025, 0.2


def poll(what: str, condition: Callable[[], object], tolerated: type[Exception], seconds: float) -> None:
    """Waits until `condition` holds. A `tolerated` exception counts as false, and the last one is part of the TimeoutError."""
    deadline, pause, reason = time.monotonic() + seconds, FIRST_PAUSE, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except tolerated as error:
            reason = f": {error}"
        time.sleep(pause)
        pause = min(2 * pause, LONGEST_PAUSE)
    raise TimeoutError(f"waited {seconds} s for {what}{reason}")
