"""Turns a seed into a list of steps, without running any.

Each seed uses a random subset of the kinds of step, and prefers one prefix and one subject (swarm testing). So its few
steps meet on the same keys, and one defect does not end every run.
"""
import random

from network import DNS_FAULTS
from outage import FAULTS, JURISDICTIONS, SCOPES
from rules import NEW_HOME, NEW_JURISDICTION, PREFIXES, SUBJECTS
from steps import (BETWEEN_STAGES, DAMAGE_KINDS, ERASURES, FEATURES, IN_NETWORK_FAULT, KINDS, LATE_KINDS, OUTAGE,
                   OUTAGE_KINDS, SERVING, SPECIAL_KINDS, WAY_BACK, WITH_NEW_JURISDICTION, Step)
from volumes import SIGHTS

ALWAYS_DRAWN = ("put", "backup", "restore", "lose_quorum", *WAY_BACK.values())
OPENS_SECOND_CLUSTER = ("start_drill", "start_staging")
RESTORES = ("restore", "restore_part", "start_restore")
# The chance to leave a state other than SERVING, by the number of steps made in it.
CHANCE_TO_LEAVE = (0.1, 0.4, 0.7, 1)
STEPS_BEFORE_OUTAGE, STEPS_OUTSIDE_OUTAGE = 2, 6
# Two of three faults hit a whole jurisdiction.
SCOPE_WEIGHTS = {scope: 6 if scope in JURISDICTIONS else 1 for scope in SCOPES}
FAULT_WEIGHTS = dict.fromkeys(FAULTS, 2) | {"down": 4, "silent": 3, "slow": 1}
# Only these have LOCKABLE_POLICY.
EU_SCOPES = ("eu", "0", "1", "3")
BEFORE_DISASTER = ("put", "delete", "transaction", "move_subject", "rebind", "rotate_key", "backup", *ERASURES)
# A cluster that lives through the absence of a volume may lose the nodes that took an erasure meanwhile.
AFTER_ERASURE = ("drain", "drain", "kill", "stop_node", "put")
CHANCE_OF_ABSENCE, CHANCE_OF_SECOND_DISASTER = 0.5, 0.4
# In these seeds' disasters, a region's nodes return only after the first stage.
LATE_REGION_EVERY = 3
DAMAGE_STEPS, CHANCE_OF_FREQUENT_CHECKS = (0, 1, 1, 2), 0.4
CHANCE_OF_LATE_STEP = 0.2
# Each family of network faults, and the step that makes it matter.
NETWORK_FAMILIES = {"narrow": "import_keys", "flood": "fill", "dns": "kill", "proxy": "kill"}


class Generator:
    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.names = [name for name in KINDS
                      if name not in SPECIAL_KINDS and (self.chance.random() < 0.5 or name in ALWAYS_DRAWN)]
        self.favourites = (self.chance.choice(PREFIXES), self.chance.choice(SUBJECTS))
        self.has_late_region = seed % LATE_REGION_EVERY == 0
        self.steps: list[Step] = []
        self.state, self.steps_in_state = SERVING, 0
        self.steps_left_in_second_cluster = 0
        # The positions in `steps` at which only production runs, with all of its nodes.
        self.calm_positions: list[int] = []

    def note_calm(self) -> None:
        if self.state is SERVING and self.steps_left_in_second_cluster == 0:
            self.calm_positions.append(len(self.steps))

    def draw(self, name: str, choices: dict[str, tuple[str, ...]]) -> None:
        arguments = {}
        for argument, values in choices.items():
            weights = [5 if value.startswith(self.favourites) else 1 for value in values]
            arguments[argument] = self.chance.choices(values, weights)[0]
        self.steps.append(Step(name, arguments))

    def choose_kind(self) -> str:
        if self.steps_left_in_second_cluster > 0 and self.state is SERVING:
            self.steps_left_in_second_cluster -= 1
            if self.steps_left_in_second_cluster == 0:
                return "end_second_cluster"
        names = [name for name in self.names if self.state in KINDS[name].states and KINDS[name].weight > 0
                 and (KINDS[name].in_second_cluster or self.steps_left_in_second_cluster == 0)]
        if self.state is not SERVING:
            leaves = self.chance.random() < CHANCE_TO_LEAVE[self.steps_in_state]
            names = [name for name in names if (KINDS[name].leads_to is not None) == leaves]
        return self.chance.choices(names, [KINDS[name].weight for name in names])[0]

    def add_step(self) -> None:
        self.note_calm()
        name = self.choose_kind()
        kind = KINDS[name]
        if name in OPENS_SECOND_CLUSTER:
            self.steps_left_in_second_cluster = self.chance.randint(2, 4)
        # A restore has little to do unless keys are missing.
        if name in RESTORES and self.state is SERVING and self.chance.random() < 0.7:
            self.draw("delete", {"prefix": ("",)})
        self.draw(name, kind.arguments)
        self.state = kind.leads_to or self.state
        self.steps_in_state = 0 if kind.leads_to or self.state is SERVING else self.steps_in_state + 1

    def begin_outage(self, wishes: list[str]) -> None:
        """`wishes` may name the fault, the scope, or both. The scope "node" is any single node."""
        def allows(value: str, values: tuple[str, ...]) -> bool:
            return value in wishes or not set(values) & set(wishes)

        wishes = [*wishes, *(scope for scope in SCOPES if "node" in wishes and scope not in JURISDICTIONS)]
        weights = {(fault, scope): FAULT_WEIGHTS[fault] * SCOPE_WEIGHTS[scope] for fault in FAULTS for scope in SCOPES
                   if allows(fault, FAULTS) and allows(scope, SCOPES)
                   and (fault != "home_locked" or scope in EU_SCOPES)}
        fault, scope = self.chance.choices(list(weights), list(weights.values()))[0]
        self.steps.append(Step("begin_outage", {"fault": fault, "where": scope}))

    def add_step_of(self, names: list[str]) -> None:
        name = self.chance.choices(names, [KINDS[name].weight for name in names])[0]
        if name == "restore_in_outage":
            self.draw("delete", {"prefix": ("", "cust/")})
        self.draw(name, KINDS[name].arguments)

    def add_outage(self, count: int, wishes: list[str]) -> None:
        names = [name for name in self.names if OUTAGE in KINDS[name].states]
        for _ in range(STEPS_BEFORE_OUTAGE):
            self.add_step_of(names)
        self.begin_outage(wishes)
        for _ in range(count - STEPS_OUTSIDE_OUTAGE):
            self.add_step_of([*names, *OUTAGE_KINDS])
        self.draw("end_outage", {})

    def add(self, name: str) -> None:
        self.draw(name, KINDS[name].arguments)

    def add_mount(self, weights: tuple[int, int, int]) -> None:
        """The weights are for the volumes of no, one and both jurisdictions being away."""
        away = self.chance.sample(sorted(JURISDICTIONS), self.chance.choices((0, 1, 2), weights)[0])
        self.draw("mount", {name: SIGHTS[1:] if name in away else SIGHTS[:1] for name in sorted(JURISDICTIONS)})

    def add_absence(self) -> None:
        """The cluster serves while volumes are away, and restores when they are back."""
        self.add_mount((0, 1, 1))
        for _ in range(self.chance.randint(1, 2)):
            self.add_step_of(list(ERASURES))
        self.add(self.chance.choice(AFTER_ERASURE))
        if self.chance.random() < 0.7:
            self.add("restore")

    def add_stages(self) -> None:
        self.add("lose_cluster")
        if self.has_late_region:
            self.add("restore_without_nodes")
        for _ in range(self.chance.randint(1, 2)):
            self.add_mount((2, 7, 1))
            self.add("restore_stage")
            for _ in range(self.chance.randint(1, 3)):
                self.add_step_of([*BETWEEN_STAGES, "restore_stage", "back_up_stage"])

    def add_disasters(self) -> None:
        """A second disaster can come during the first one's recovery, or after it."""
        for _ in range(self.chance.randint(0, 2)):
            self.add_step_of(list(BEFORE_DISASTER))
        self.draw("backup", {})
        if self.chance.random() < CHANCE_OF_ABSENCE:
            self.add_absence()
        self.add_stages()
        if self.chance.random() < CHANCE_OF_SECOND_DISASTER:
            if self.chance.random() < 0.3:
                self.add("finish_recovery")
                self.draw("backup", {})
            self.add_stages()
        self.add("finish_recovery")

    def add_ending(self) -> None:
        """Whatever the steps did, erasures must still complete, and the oldest backup must bring back the rest."""
        self.note_calm()
        self.draw("erase_subject", {"subject": SUBJECTS})
        self.draw("erase_key", {"key": ("a/1", "b/1")})
        self.draw("delete", {"prefix": ("",)})
        self.draw("restore", {"source": ("backup",), "back": ("99",)})

    def insert_network_fault(self, family: str, other: "Generator") -> None:
        """Draws from another generator, so that the seed has the same other steps with and without it."""
        other.steps = []
        other.draw("begin_network_fault", {"fault": tuple(DNS_FAULTS) if family == "dns" else (family,)})
        name = NETWORK_FAMILIES[family]
        other.draw(name, KINDS[name].arguments | ({"size": ("large",)} if family == "narrow" else {}))
        other.add_step_of(list(IN_NETWORK_FAULT))
        other.add("end_network_fault")
        self.insert(other)

    def add_jurisdictions(self) -> None:
        """A third one comes and goes, one is lost, or both."""
        has_third, has_loss = self.chance.choice(((True, False), (False, True), (True, True), (True, True)))
        if has_third:
            self.add("add_jurisdiction")
            if self.chance.random() < 0.4:
                self.draw("change_policy", KINDS["change_policy"].arguments | {"place": (NEW_JURISDICTION,)})
            if self.chance.random() < 0.3:
                self.draw("move_subject", KINDS["move_subject"].arguments | {"home": (NEW_HOME,)})
            self.add("backup")
        self.add_step_of(list(WITH_NEW_JURISDICTION))
        if has_loss:
            choices = KINDS["lose_jurisdiction"].arguments
            self.draw("lose_jurisdiction", choices | {"where": choices["where"] + (NEW_JURISDICTION,) * has_third})
            self.add_step_of(list(ERASURES))
        if has_third:
            self.add("retire_jurisdiction")

    def insert(self, other: "Generator", is_last: bool = False) -> None:
        position = self.calm_positions[-1] if is_last else other.chance.choice(self.calm_positions)
        self.steps[position:position] = other.steps
        self.calm_positions = [calm + len(other.steps) * (calm > position) for calm in self.calm_positions]

    def insert_damage(self) -> None:
        """Draws last, so that the seed has the same other steps with and without it."""
        if self.chance.random() < CHANCE_OF_FREQUENT_CHECKS:
            self.steps[0].arguments["checks"] = "often"
        for position in sorted(self.chance.choices(self.calm_positions, k=self.chance.choice(DAMAGE_STEPS)))[::-1]:
            self.add_step_of(list(DAMAGE_KINDS))
            self.steps.insert(position, self.steps.pop())


def has_outage(seed: int) -> bool:
    """The modulus shares no factor with those that choose encryption and targets."""
    return seed % 13 % 2 == 0


def network_faults_of(seed: int) -> list[str]:
    """Two of NETWORK_FAMILIES."""
    return random.Random(f"network {seed}").sample(list(NETWORK_FAMILIES), 2)


def has_network_faults(seed: int) -> bool:
    """For a seed without an outage or a disaster. The remainders leave out those of the lifecycle stage of CI."""
    return seed % 7 in (2, 3, 4, 5)


def generate(seed: int, count: int, outage: list[str] | None, has_disaster: bool, has_damage: bool,
             network_faults: list[str], has_jurisdictions: bool) -> list[Step]:
    """`outage` is None for a seed without one. `network_faults` are among NETWORK_FAMILIES."""
    generator = Generator(seed)
    generator.draw("features", FEATURES)
    generator.draw("fill", {"size": ("small", "medium", "medium")})
    generator.draw("backup", {})
    generator.note_calm()
    if outage is not None:
        generator.add_outage(count, outage)
    if has_disaster:
        generator.add_disasters()
    while len(generator.steps) < count or generator.state is not SERVING or generator.steps_left_in_second_cluster > 0:
        generator.add_step()
    generator.add_ending()
    other = Generator(seed + (1 << 64))
    for family in network_faults:
        generator.insert_network_fault(family, other)
    if has_jurisdictions:
        other = Generator(seed + (2 << 64))
        other.add_jurisdictions()
        generator.insert(other)
    other = Generator(seed + (3 << 64))
    if other.chance.random() < CHANCE_OF_LATE_STEP:
        other.add_step_of(list(LATE_KINDS))
        generator.insert(other, is_last=True)
    if has_damage:
        generator.insert_damage()
    return generator.steps
