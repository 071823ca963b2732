"""The seeded schedule. An episode is one fault during one operation, the recovery, and a calm period. A round has every kind once."""

import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from .archive import Archive
from .client import Observer
from .cluster import Cluster
from .faults import Faults
from .journal import wait_until
from .operations import MOVING, SPLIT, Operations
from .workload import Activity, Workload

# Splits cannot be undone and raise the use of resources, so they all happen in the first third of a run.
SPLITS = 2
# In seconds.
LONGEST_CALM = 30
# Bounds for the time from an operation to its fault. The small one hits even a fast statement.
OFFSETS = (-1.5, 0.3, 1.5)


def await_background(cluster: Cluster, workloads: list[Workload], archive: Archive) -> None:
    """Waits for the pipelines, the TTL and the archive to reach the present."""
    now = time.time()
    with Observer(cluster) as observer:
        for workload in workloads:
            wait_until(f"{workload.name} to catch up", partial(workload.has_caught_up, observer, now))
        wait_until("the archive to catch up", partial(archive.has_caught_up, observer, now))


class Schedule:
    def __init__(self, faults: Faults, operations: Operations, workloads: list[Workload], activities: list[Activity], archive: Archive) -> None:
        self.cluster, self.journal = faults.cluster, faults.cluster.journal
        self.faults, self.operations, self.workloads, self.activities, self.archive = faults, operations, workloads, activities, archive
        self.episodes = 0

    def run(self, chance: random.Random, seconds: float) -> None:
        """Completes the first round even if that takes longer."""
        start, splits, calm = time.time(), 0, min(seconds / 40, LONGEST_CALM)
        time.sleep(calm)
        while True:
            faults, operations = (chance.sample(list(kinds), len(kinds)) for kinds in (self.faults.kinds, self.operations.kinds))
            for fault, operation in zip(faults, operations, strict=True):
                elapsed, offset = time.time() - start, chance.choice(OFFSETS) * chance.random()
                if elapsed >= seconds and self.episodes >= len(faults):
                    return
                if operation == SPLIT and splits > 0 and (splits == SPLITS or elapsed > seconds / 4):
                    operation = "rebalance"
                splits += operation == SPLIT
                self.episode(fault, operation, offset)
                time.sleep(calm)

    def episode(self, fault: str, operation: str, offset: float) -> None:
        """The fault starts `offset` seconds after the operation. A failure to recover ends the run."""

        def after(seconds: float, action: Callable[[], None]) -> None:
            time.sleep(max(seconds, 0))
            action()

        self.episodes += 1
        self.journal.say(f"episode {self.episodes}: {fault}, {operation}")
        began = time.time()
        with self.journal.disturbance():
            with ThreadPoolExecutor(1) as pool:
                operating = pool.submit(after, -offset, self.operations.kinds[operation])
                after(offset, self.faults.kinds[fault])
                with self.journal.recording(operation):
                    operating.result()
            self.operations.retire_replaced_leaf()
            ended = time.time()
            self.recover()
        with self.journal.recording("archive"), Observer(self.cluster) as observer:
            self.archive.check_gaps(observer, may_have_new=operation in MOVING and "leaf" in fault)
        self.journal.say(f"  lasted {ended - began:.0f} s, recovered in {time.time() - ended:.0f} s")

    def recover(self) -> None:
        with Observer(self.cluster) as observer:
            observer.await_health()
        healthy = time.time()

        def has_progressed(activity: Activity) -> bool:
            return activity.last_success > healthy

        await_background(self.cluster, self.workloads, self.archive)
        for activity in self.activities:
            wait_until(f"progress of {activity.name}", partial(has_progressed, activity))
