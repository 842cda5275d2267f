"""What a run consists of: production, perhaps a second cluster, and a model of each."""
import copy
import random
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

from accounts import Account
from application import Application
from buckets import Bucket, Finding
from consumer import Consumer
from crowd import Crowd
from diary import Diary
from expectations import Expectations
from model import Model, Values
from network import FaultyLinks
from outage import Outage
from processes import Cluster, Programs
from rules import TARGETS, Features, Rules
from tellers import Drivers
from violation import Invariant, Violation
from volumes import Volume


class State(Enum):
    SERVING = "serving"
    NODE_DOWN = "node down"
    # A new cluster whose restore has not started.
    EMPTY = "empty"
    RESTORING = "restoring"
    # A jurisdiction or a node has a standing fault.
    OUTAGE = "outage"


@dataclass
class RunningRestore:
    id: str
    arguments: list[str]
    before: dict[str, Values]


@dataclass
class Recovery:
    """What a cluster that is restored in stages inherits, and how far it has come."""
    # What the backups may have of each key, and the policy that it had when its cluster was lost.
    values: dict[str, Values]
    policies: dict[str, str | None]
    rules: Rules
    # Of the feeds that the backups list.
    consumers: dict[str, Consumer]
    is_formed: bool = False
    # Whether it has rules, and so has read a backup.
    has_begun: bool = False
    # Whether `cluster restore` has run, which makes the cluster wait for its missing homes.
    awaits_homes: bool = False
    # Whether it had no policy before that, so that applications may run from then on.
    is_guarded: bool = False
    # The targets whose own volume it has added, and those for which it has added another directory.
    attached: set[str] = field(default_factory=set)
    stand_ins: set[str] = field(default_factory=set)
    restored: set[str] = field(default_factory=set)


@dataclass
class Site:
    cluster: Cluster
    model: Model
    application: Application
    expectations: Expectations
    drivers: Drivers
    diary: Diary
    state: State = State.EMPTY
    restore: RunningRestore | None = None
    recovery: Recovery | None = None
    targets_read_only: bool = False
    consumers: dict[str, Consumer] = field(default_factory=dict)
    crowd: Crowd | None = None
    network_fault: str | None = None
    # Those that have lost a quorum with their jurisdiction, until it is restored. Meta counts as a policy.
    lost_policies: set[str] = field(default_factory=set)
    directory_may_be_recovered: bool = False
    doubts_before_outage: dict[str, Values] = field(default_factory=dict)


@dataclass
class World:
    programs: Programs
    home: Path
    features: Features
    shifts_clocks: bool
    keeps_going: bool
    # Production first. Steps act on the last one.
    sites: list[Site] = field(default_factory=list)
    targets: dict[str, str] = field(default_factory=TARGETS.copy)
    # Holds the targets, unless they are directories.
    bucket: Bucket | None = None
    # By target. Empty until a step mounts a volume or loses the cluster.
    volumes: dict[str, Volume] = field(default_factory=dict)
    # The key files of the targets whose key has been rotated.
    key_files: dict[str, str] = field(default_factory=dict)
    accounts: list[Account] = field(default_factory=list)
    # Each cluster's diary shares its history.
    diaries: Diary = field(default_factory=Diary)
    clusters_ever: int = 0
    audits_run: int = 0
    changes_disks: bool = False
    # Those that any step of the run begins.
    network_faults: set[str] = field(default_factory=set)
    # By node name. A restored cluster also audits the archived ledgers of its predecessors.
    ledgers_with_gaps: set[str] = field(default_factory=set)
    has_damaged_access_log: bool = False
    has_decrypted_values: bool = False
    violations: list[Violation] = field(default_factory=list)
    # For choices within a step. It is seeded from the steps so far, so that a replay makes the same ones.
    chance: random.Random = field(default_factory=random.Random)
    # The same for encryption, whose choices do not change the others.
    key_chance: random.Random = field(default_factory=random.Random)

    @property
    def has_level_3(self) -> bool:
        return self.programs.help_has("feed", "create")

    @property
    def has_level_4(self) -> bool:
        return self.programs.help_has("key", "add")

    @property
    def has_level_5(self) -> bool:
        return self.programs.help_has("node", "acknowledge")

    @property
    def site(self) -> Site:
        return self.sites[-1]

    @property
    def model(self) -> Model:
        return self.site.model

    @property
    def outage(self) -> Outage | None:
        return self.site.expectations.outage

    def key_file(self, target: str) -> str:
        return self.key_files.get(target, "backup.key")

    def directory_of(self, target: str) -> Path:
        return self.home / f"target-{target}"

    def url_of(self, target: str) -> str:
        return self.bucket.s3.url(target) if self.bucket else f"file://{self.directory_of(target)}"

    def open_site(self, parent: Site | None = None) -> Site:
        """`parent` is the site whose backups the new one will restore."""
        self.clusters_ever += 1
        expectations = Expectations(self.report)
        cluster = Cluster(self.programs, self.home, f"cluster-{self.clusters_ever}",
                          self.shifts_clocks or self.changes_disks, self.features.encryption == "yes",
                          self.features.checks_often and self.has_level_5, expectations.check_command)
        if self.network_faults:
            cluster.links = FaultyLinks(cluster, self.network_faults)
        application = Application(cluster, expectations, parent.application.password if parent else "none")
        self.sites.append(Site(cluster, copy.deepcopy(parent.model) if parent else Model(), application, expectations,
                               Drivers(application), self.diaries.successor()))
        if parent:
            application.token = parent.application.token
            self.model.start_empty()
        return self.site

    def close_site(self) -> Site:
        self.site.application.native.close()
        self.site.drivers.close()
        self.site.cluster.close()
        return self.sites.pop()

    def report_all(self, findings: list[Finding]) -> None:
        for finding in findings:
            self.report(*finding)

    def report(self, invariant: Invariant, kind: str, detail: str) -> None:
        """For a violation after which the run can go on. The others are raised."""
        violation = Violation(invariant, kind, detail)
        for site in self.sites[-1:]:
            site.cluster.note(f"violation: {violation}")
        if not self.keeps_going:
            raise violation
        if all(known.kind != kind for known in self.violations):
            self.violations.append(violation)
