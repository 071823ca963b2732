"""Workloads, and the threads that repeat their steps at a fixed rate."""

import random
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from .client import Client
from .cluster import Cluster
from .journal import Interrupted, require

# Steps per second: that of the checks, and the least that --rate gives any activity.
CHECK_RATE, LEAST_RATE = 0.5, 0.3


@dataclass
class Activity:
    """A client that repeats a step. Activities of one name share a latency series. Those without a user do not connect to Stoa."""

    name: str
    per_second: float
    step: Callable[[Client, random.Random], None]
    user: str | None = "root"
    contends: bool = False
    # The start and the duration of the successful steps outside disturbances.
    latencies: list[tuple[float, float]] = field(default_factory=list)
    successes: int = 0
    last_success: float = 0

    def repeat(self, cluster: Cluster, chance: random.Random, rate: float, stopped: threading.Event) -> None:
        interval, pause = 1 / max(self.per_second * rate, LEAST_RATE), chance.random()
        with Client(cluster, self.user or "", self.contends) as client:
            while not stopped.wait(pause):
                due = time.monotonic() + interval
                with cluster.journal.recording(self.name), suppress(Interrupted):
                    self.take_step(client, chance)
                pause = max(due - time.monotonic(), 0)

    def take_step(self, client: Client, chance: random.Random) -> None:
        if self.user:
            client.connect()
        began = time.time()
        try:
            self.step(client, chance)
        except Interrupted:
            raise
        except Exception:
            # A violation is reported as such, and not again as a stall.
            self.last_success = began
            raise
        self.successes, self.last_success = self.successes + 1, began
        if self.user and client.cluster.journal.is_calm(began):
            self.latencies.append((began, time.time() - began))


class Workload(ABC):
    name: str

    @abstractmethod
    def create(self, client: Client) -> None:
        """Creates its tables and starts its pipelines."""

    @abstractmethod
    def activities(self) -> list[Activity]:
        """Its clients, other than the one that repeats `check`."""

    @abstractmethod
    def check(self, client: Client) -> None:
        """Compares one snapshot, of the running or of a restored database, with the model."""

    def has_caught_up(self, client: Client, instant: float) -> bool:
        """Whether the background work that was due at that time is done."""
        return True

    def check_at_rest(self, client: Client) -> None:
        """The checks after all writers have stopped and the background work has caught up."""
        self.check(client)

    def checker(self) -> Activity:
        return Activity(f"{self.name} check", CHECK_RATE, lambda client, _: self.check(client))


def require_running(client: Client, pipeline: str) -> None:
    ((state, error),) = client.sql(f"SELECT state, last_error FROM information_schema.PIPELINES WHERE pipeline_name = '{pipeline}'")
    require(state == "Running", f"pipeline {pipeline} is in the state {state}: {error}")
