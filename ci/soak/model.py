"""What a snapshot must and may contain, given the times at which writes began and were acknowledged."""

import bisect
import math
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from .journal import Interrupted, require


@dataclass(frozen=True)
class Span:
    """A snapshot was taken between `earliest` and `latest`, which is the present for an open transaction."""

    earliest: float
    end: float | None = None

    @property
    def latest(self) -> float:
        return self.end or time.time()


@dataclass
class Write:
    """One commit. While it is neither acknowledged nor failed, it may take effect at any time."""

    began: float = math.inf
    acknowledged: float = math.inf
    has_failed: bool = False
    was_seen: bool = False

    @contextmanager
    def committing(self, what: str) -> Iterator[None]:
        self.began = time.time()
        try:
            yield
        except Interrupted as error:
            self.has_failed = not error.may_have_committed
            require(not (self.has_failed and self.was_seen), f"{what} was visible, and then failed with {error}")
            raise
        self.acknowledged = time.time()

    def check(self, what: str, is_present: bool, span: Span) -> None:
        if is_present:
            self.was_seen = True
            require(not self.has_failed, f"{what} is visible although it failed")
            require(self.began <= span.latest, f"{what} is visible {self.began - span.latest:.3f} s before its commit")
        else:
            require(self.acknowledged >= span.earliest, f"{what} is missing {span.earliest - self.acknowledged:.3f} s after it was acknowledged")


@dataclass
class Timeline:
    """The past values of a number that only grows."""

    times: list[float] = field(default_factory=lambda: [0.0])
    values: list[int] = field(default_factory=lambda: [0])

    @property
    def last(self) -> int:
        return self.values[-1]

    def advance(self, value: int) -> None:
        if value > self.last:
            self.values.append(value)
            self.times.append(time.time())

    def at(self, instant: float) -> int:
        return self.values[bisect.bisect(self.times, instant) - 1]
