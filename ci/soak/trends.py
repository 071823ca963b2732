"""Samples of resources and latency outside disturbances, and whether they level off."""

import os
import random
import threading
import time
import zlib
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from .archive import Archive
from .client import Observer
from .cluster import SURVIVORS, Cluster, Member
from .journal import Interrupted, Journal
from .workload import Activity

# The last third of a run may exceed the middle third by this factor plus this amount.
TOLERANCES = {
    "RSS MiB": (1.10, 16),
    "threads": (1.20, 12),
    "descriptors": (1.20, 24),
    "files": (1.25, 50),
    "data MiB": (1.25, 16),
    "p50 ms": (1.30, 5),
    "p99 ms": (2.00, 50),
}
# Tables flush at about the same time, and replaced files stay for some seconds. A high quantile of files would depend on the share of samples
# that fall into these bursts, whereas a leak also raises the median.
QUANTILES = {"files": 0.5, "p50 ms": 0.5, "p99 ms": 0.99, "probe ms": 0.5}
# A leaf needs less while it has no masters, so a median would depend on the faults.
RESOURCE_QUANTILE = 0.9
# A shorter run is still warming up in its middle third.
JUDGED_MINUTES = 30
INTERVAL = 2
# Listing the archive takes seconds of CPU time in the process of the clients, and no other sample is taken meanwhile.
ARCHIVE_INTERVAL = 60
# The leader runs the pipelines, the TTL and the archive, so its samples are compared only with each other.
LEADING = " leading"
MIB = 1 << 20
PROBE_DATA = random.Random(0).randbytes(1 << 16).hex().encode()

Series = list[tuple[float, float]]


def measure(member: Member) -> dict[str, float]:
    process = Path(f"/proc/{member.node.process.pid}")
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    sizes = []
    for folder, _, names in os.walk(member.data):
        for name in names:
            with suppress(FileNotFoundError):
                sizes.append(os.stat(os.path.join(folder, name)).st_size)
    own = {"RSS MiB": int(status["VmRSS"].split()[0]) / 1024, "threads": int(status["Threads"]), "descriptors": len(os.listdir(process / "fd"))}
    return own | {"files": len(sizes), "data MiB": sum(sizes) / MIB}


def measure_machine() -> dict[str, float]:
    """The CPU time of fixed work. It tells a slower machine from a slower cluster."""
    began = time.thread_time()
    zlib.compress(PROBE_DATA)
    return {"probe ms": 1000 * (time.thread_time() - began)}


def summarize(quantity: str, values: list[float]) -> float | None:
    if not values:
        return None
    return sorted(values)[int(len(values) * QUANTILES.get(quantity, RESOURCE_QUANTILE))]


class Trends:
    def __init__(self, cluster: Cluster, archive: Archive) -> None:
        self.cluster, self.archive = cluster, archive
        self.series: dict[tuple[str, str], Series] = defaultdict(list)
        self.archive_listed = 0.0

    def sample(self, observer: Observer) -> None:
        now = time.time()
        if not self.cluster.journal.is_calm(now):
            observer.close()
            return
        observer.connect()
        leader, found = observer.leader(), {"machine": measure_machine()}
        for member in self.cluster.members:
            # A fault may begin meanwhile.
            with suppress(FileNotFoundError, ProcessLookupError, KeyError):
                found[member.name + LEADING * (member is leader)] = measure(member)
        if now > self.archive_listed + ARCHIVE_INTERVAL:
            sizes = self.archive.sizes()
            self.archive_listed = time.time()
            found["archive"] = {"files": len(sizes), "data MiB": sum(sizes) / MIB}
        if self.cluster.journal.is_calm(now):
            for subject, quantities in found.items():
                for quantity, value in quantities.items():
                    self.series[subject, quantity].append((now, value))

    def watch(self, stopped: threading.Event) -> None:
        with Observer(self.cluster) as observer:
            while not stopped.wait(INTERVAL):
                with self.cluster.journal.recording("sampling"), suppress(Interrupted):
                    self.cluster.check_processes()
                    self.sample(observer)

    def add_latencies(self, activities: list[Activity]) -> None:
        for activity in activities:
            for quantity in ("p50 ms", "p99 ms") if activity.user else ():
                self.series[activity.name, quantity] += [(began, 1000 * seconds) for began, seconds in activity.latencies]

    def write(self, path: Path) -> None:
        samples = ((*key, *sample) for key, series in self.series.items() if key[1] != "p99 ms" for sample in series)
        path.write_text("subject,quantity,time,value\n" + "".join("{},{},{:.1f},{:.1f}\n".format(*sample) for sample in samples))

    def judge(self, journal: Journal, start: float, end: float) -> None:
        third, is_long = (end - start) / 3, end - start >= 60 * JUDGED_MINUTES
        lines, failures = [f"{'':22}{'':12}{'first':>9}{'middle':>9}{'last':>9}{'limit':>9}"], []
        for (subject, quantity), series in sorted(self.series.items(), key=lambda item: ("ms" in item[0][1], item[0][0])):
            thirds = [summarize(quantity, [value for at, value in series if (at - start) // third == part]) for part in range(3)]
            tolerance, (_, middle, last) = TOLERANCES.get(quantity), thirds
            limit = None if middle is None or tolerance is None else middle * tolerance[0] + tolerance[1]
            # The memory of a restarted node depends on the time of its last restart.
            if not is_long or tolerance is None or (quantity == "RSS MiB" and subject.removesuffix(LEADING) not in SURVIVORS):
                verdict = "not judged"
            elif limit is None or last is None:
                verdict = "not judged" if subject.startswith("coordinator") else "NO SAMPLES"
            else:
                verdict = "level" if last <= limit else "GROWS"
            cells = "".join(f"{'-':>9}" if value is None else f"{value:9.1f}" for value in (*thirds, limit))
            lines.append(f"{subject:22}{quantity:12}{cells}  {verdict}")
            failures += [f"trend: {subject}, {quantity}: {verdict.lower()}"] * verdict.isupper()
        journal.say("trends by third of the run, outside disturbances:\n" + "\n".join(lines))
        for failure in failures:
            journal.violate(failure)
