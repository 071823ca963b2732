"""Faults of one node at a time. Each is over when its function returns."""

import random
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from .client import Observer
from .cluster import Cluster, Member, victims
from .journal import wait_until


@contextmanager
def frozen(member: Member) -> Iterator[None]:
    member.is_frozen = True
    member.node.freeze()
    try:
        yield
    finally:
        member.node.thaw()
        member.is_frozen = False


class Faults:
    def __init__(self, cluster: Cluster, chance: random.Random) -> None:
        self.cluster, self.chance = cluster, chance
        self.kinds: dict[str, Callable[[], None]] = {
            "kill a leaf": lambda: self.kill(chance.choice(victims(cluster.leaves))),
            "kill a follower": self.kill_follower,
            "kill the leader": self.kill_leader,
            "freeze a leaf": lambda: self.freeze(chance.choice(cluster.leaves)),
            "freeze a coordinator": lambda: self.freeze(chance.choice(cluster.coordinators)),
            "slow a leaf": lambda: self.slow(chance.choice(cluster.leaves)),
            "slow a coordinator": lambda: self.slow(chance.choice(cluster.coordinators)),
        }

    def hold(self, member: Member, state: str, timeouts: tuple[float, float]) -> None:
        """Waits for a random multiple of the failover timeout, so that some faults end before the cluster reacts."""
        seconds = self.chance.uniform(*timeouts) * self.cluster.timeouts["STOA_FAILOVER_SILENT"]
        self.cluster.journal.say(f"  {member.name} ({member.node.directory.name}, {member.link.address}) is {state} for {seconds:.1f} s")
        time.sleep(seconds)

    def kill(self, member: Member) -> None:
        member.kill()
        self.hold(member, "down", (0, 2))
        member.start()

    def freeze(self, member: Member) -> None:
        with frozen(member):
            self.hold(member, "frozen", (0.5, 4))

    def slow(self, member: Member) -> None:
        member.link.set_delay(self.chance.uniform(0.3, 1.5) * self.cluster.timeouts["STOA_SLOW_LEAF_LATENCY"])
        self.hold(member, "slow", (2, 4))
        member.link.set_delay(member.link.usual_delay)

    def await_leader(self, candidates: list[Member]) -> Member:
        leaders: list[Member | None] = []

        def is_elected() -> bool:
            with Observer(self.cluster) as observer:
                leaders.append(observer.leader())
            return leaders[-1] in candidates

        wait_until("a leader", is_elected)
        assert leaders[-1]
        return leaders[-1]

    def kill_follower(self) -> None:
        leader, candidates = self.await_leader(self.cluster.coordinators), self.chance.sample(victims(self.cluster.coordinators), 2)
        self.kill(next(member for member in candidates if member is not leader))

    def kill_leader(self) -> None:
        candidates = victims(self.cluster.coordinators)
        while (leader := self.await_leader(self.cluster.coordinators)) not in candidates:
            self.cluster.journal.say(f"  {leader.name} is frozen until another coordinator leads")
            with frozen(leader):
                self.await_leader(candidates)
        self.kill(leader)
