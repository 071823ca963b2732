"""Polling for the checks that run a cluster."""

import time
from collections.abc import Callable

PAUSE = 0.2


def poll(what: str, condition: Callable[[], object], tolerated: type[Exception], seconds: float) -> None:
    """Waits until `condition` holds. A `tolerated` exception counts as false, and the last one is part of the TimeoutError."""
    deadline, reason = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except tolerated as error:
            reason = f": {error}"
        time.sleep(PAUSE)
    raise TimeoutError(f"waited {seconds} s for {what}{reason}")
