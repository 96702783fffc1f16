"""The hosts and features that a run starts with."""

import dataclasses
import random

ROUND_TRIP = 0.6
DISTANT_SCALE = 3


@dataclasses.dataclass(frozen=True)
class Shape:
    voters: int = 3
    proxies: int = 2
    standby: bool = False
    #: One of the voters runs etcd.
    etcd: bool = False
    backups: bool = False
    authentication: bool = False
    limits: bool = False
    v2: bool = False
    small_quota: bool = False
    short_certificates: bool = False
    #: Members keep few log entries, so that one that was away needs a snapshot.
    short_log: bool = False
    #: The last release sets the hosts up, and the first step upgrades them.
    previous_release: bool = False
    #: A round trip between any two hosts takes `ROUND_TRIP`, and the members have longer timeouts.
    distant: bool = False

    @classmethod
    def chosen(cls, chance: random.Random) -> "Shape":
        voters = chance.choice([1, 3, 3, 3, 3, 3, 5, 5])
        etcd = voters > 1 and chance.random() < 0.2
        return cls(
            voters=voters,
            proxies=chance.choice([2, 2, 2, 3]),
            standby=chance.random() < 0.25 and not etcd,
            etcd=etcd,
            backups=chance.random() < 0.6,
            authentication=chance.random() < 0.5,
            limits=chance.random() < 0.3,
            v2=chance.random() < 0.4,
            small_quota=chance.random() < 0.5,
            short_certificates=chance.random() < 0.3,
            short_log=chance.random() < 0.5,
            previous_release=chance.random() < 0.12,
        )

    @property
    def scale(self) -> int:
        """The factor for the members' timeouts, the durations of troubles, and the times that the checks allow."""
        return DISTANT_SCALE if self.distant else 1

    @property
    def round_trip(self) -> float:
        return ROUND_TRIP if self.distant else 0

    def __str__(self) -> str:
        features = [name.replace("_", " ") for name, value in vars(self).items() if value is True]
        return ", ".join([f"{self.voters} voter{'s' * (self.voters > 1)}", f"{self.proxies} proxies", *features])
