"""The table of steps, and the seeded choice of a run's steps. To add a step, write its function and add a row."""
import random
from collections.abc import Callable
from dataclasses import dataclass

import steps_backup as backups
import steps_cluster as clusters
import steps_data as data
from rules import HOMES, KEYS, PLAIN_POLICIES, PREFIXES, SUBJECTS, TARGETS
from world import State

SERVING, NODE_DOWN, EMPTY, RESTORING = State.SERVING, State.NODE_DOWN, State.EMPTY, State.RESTORING
ANY_STATE = (SERVING, NODE_DOWN, EMPTY, RESTORING)
NOT_EMPTY = (SERVING, NODE_DOWN, RESTORING)
YES_NO = ("yes", "no")
NODES = ("0", "1", "2", "3")
POLICIES = tuple(PLAIN_POLICIES)
SOURCE = {"source": ("newest", "backup", "latest", "time", "time"), "back": ("0", "0", "1", "2", "3"),
          "overwrite": YES_NO}
FEATURES = {"owners": ("yes", "yes", "no"), "read_anywhere": ("yes", "yes", "no"), "write_anywhere": YES_NO,
            "own_directory": ("yes", "yes", "no")}


@dataclass(frozen=True)
class Kind:
    function: Callable[..., None]
    weight: int
    # The choices for each of the function's arguments.
    arguments: dict[str, tuple[str, ...]]
    # The states of the cluster in which the step runs, and the state that it leads to if that is another.
    states: tuple[State, ...] = (SERVING,)
    leads_to: State | None = None
    # Whether it also runs in a drill or staging cluster.
    in_second_cluster: bool = False


KINDS = {
    "put": Kind(data.put, 5, {"key": KEYS, "size": ("small",) * 5 + ("medium", "large"), "home": HOMES,
                              "ttl": ("none",) * 5 + ("long", "long", "short")}, ANY_STATE, in_second_cluster=True),
    "fill": Kind(data.fill, 3, {"prefix": ("", "", "cust/")}, NOT_EMPTY),
    "delete": Kind(data.delete, 4, {"prefix": ("", "", "cust/", "a/", "b/1")}, NOT_EMPTY),
    "transaction": Kind(data.transaction, 2, {"first": KEYS, "second": KEYS}, NOT_EMPTY),
    "move_subject": Kind(data.move_subject, 3, {"subject": SUBJECTS, "receipt": YES_NO}, NOT_EMPTY, None, True),
    "erase_key": Kind(data.erase_key, 3, {"key": KEYS}, ANY_STATE, in_second_cluster=True),
    "erase_prefix": Kind(data.erase_prefix, 3, {"prefix": (*PREFIXES, "a/x/", "cust/1/")}, ANY_STATE, None, True),
    "erase_subject": Kind(data.erase_subject, 4, {"subject": SUBJECTS}, ANY_STATE, in_second_cluster=True),
    "audit_access": Kind(data.audit_access, 1, {"key": ("cust/1/p", "cust/2/p")}),
    "rebind": Kind(clusters.rebind, 4, {"prefix": PREFIXES, "policy": POLICIES}, (SERVING, NODE_DOWN)),
    "change_policy": Kind(clusters.change_policy, 2, {"policy": POLICIES, "place": ("eu", "us", "*")}),
    "delete_policy": Kind(clusters.delete_policy, 3, {}),
    "kill": Kind(clusters.kill, 2, {"node": NODES}, (SERVING, RESTORING)),
    "drain": Kind(clusters.drain, 2, {"node": NODES}, (SERVING, RESTORING)),
    "step_clocks": Kind(clusters.step_clocks, 2, {"key": ("a/1", "b/1", "cust/1/p")}),
    "check_cluster": Kind(clusters.check_cluster, 1, {}),
    "stop_node": Kind(clusters.stop_node, 3, {}, leads_to=NODE_DOWN),
    "start_nodes": Kind(clusters.start_nodes, 1, {}, (NODE_DOWN,), SERVING),
    "lose_quorum": Kind(clusters.lose_quorum, 4, {}, (NODE_DOWN,), SERVING),
    "total_loss": Kind(clusters.total_loss, 3, {"rules": ("first", "restored")}, leads_to=EMPTY),
    "start_drill": Kind(clusters.start_drill, 2, {"rules": ("first", "restored", "restored")}, leads_to=EMPTY),
    "start_staging": Kind(clusters.start_staging, 1, {}),
    "end_second_cluster": Kind(clusters.end_second_cluster, 0, {}, ANY_STATE, SERVING, True),
    "backup": Kind(backups.backup, 4, {"policy": ("all",) * 6 + POLICIES, "full": YES_NO}, (SERVING, RESTORING)),
    "schedule": Kind(backups.schedule, 1, {"target": tuple(TARGETS)}),
    "prune": Kind(backups.prune, 2, {}, (SERVING, RESTORING)),
    "restore": Kind(backups.restore, 5, SOURCE, (SERVING, EMPTY), SERVING, True),
    "restore_part": Kind(backups.restore, 3, SOURCE | {"scope": (*PREFIXES, *SUBJECTS, *TARGETS, "plain-1")},
                         (SERVING, EMPTY), in_second_cluster=True),
    "start_restore": Kind(backups.start_restore, 3, {"back": ("0", "1"), "overwrite": YES_NO},
                          (SERVING, EMPTY), RESTORING),
    "finish_restore": Kind(backups.finish_restore, 1, {}, (RESTORING,), SERVING),
}
# The step that takes a cluster from each state back to serving, if the list of steps does not.
WAY_BACK = {NODE_DOWN: "start_nodes", EMPTY: "restore", RESTORING: "finish_restore"}
# A scan costs a process. What these steps could hide from reads shows in the scan after a later step.
WITHOUT_SCAN = ("put", "fill", "delete", "backup", "prune", "schedule", "audit_access", "stop_node")
OPENS_SECOND_CLUSTER = ("start_drill", "start_staging")
ALWAYS_DRAWN = ("put", "fill", "delete", "backup", "restore", "lose_quorum", *WAY_BACK.values())


@dataclass(frozen=True)
class Step:
    name: str
    arguments: dict[str, str]

    @staticmethod
    def parse(text: str) -> "Step":
        name, *arguments = text.split()
        if name not in KINDS and name != "features":
            raise ValueError(f"no such step: {name}")
        return Step(name, dict(argument.split("=", 1) for argument in arguments))

    def __str__(self) -> str:
        return " ".join([self.name, *(f"{name}={value}" for name, value in self.arguments.items())])


def parse_steps(text: str) -> list[Step]:
    steps = [Step.parse(part) for part in text.split(";")]
    return steps if steps[0].name == "features" else [Step("features", {}), *steps]


def draw(chance: random.Random, name: str, choices: dict[str, tuple[str, ...]]) -> Step:
    return Step(name, {argument: chance.choice(values) for argument, values in choices.items()})


def generate(seed: int, count: int) -> list[Step]:
    """Each seed uses a random subset of the kinds, so that one defect does not end every run (swarm testing)."""
    chance = random.Random(seed)
    names = [name for name in KINDS if chance.random() < 0.45 or name in ALWAYS_DRAWN]
    steps = [draw(chance, "features", FEATURES), draw(chance, "fill", {"size": ("small", "medium")}),
             Step("backup", {})]
    state, steps_in_state, second_cluster_steps = SERVING, 0, 0
    while len(steps) < count or state is not SERVING or second_cluster_steps > 0:
        possible = [name for name in names if state in KINDS[name].states and KINDS[name].weight > 0
                    and (KINDS[name].in_second_cluster or second_cluster_steps == 0)]
        if state is not SERVING and chance.random() < (0.15, 0.4, 0.7, 1)[min(steps_in_state, 3)]:
            possible = [name for name in possible if KINDS[name].leads_to is not None]
        elif state is not SERVING:
            possible = [name for name in possible if KINDS[name].leads_to is None]
        name = chance.choices(possible, [KINDS[name].weight for name in possible])[0]
        if second_cluster_steps > 0 and state is SERVING:
            second_cluster_steps -= 1
            name = name if second_cluster_steps > 0 else "end_second_cluster"
        if name in OPENS_SECOND_CLUSTER:
            second_cluster_steps = chance.randint(2, 4)
        steps.append(draw(chance, name, KINDS[name].arguments))
        state, steps_in_state = (KINDS[name].leads_to or state, 0 if KINDS[name].leads_to else steps_in_state + 1)
    # What the steps did to the backups shows only when missing keys are restored.
    return [*steps, Step("delete", {"prefix": ""}), draw(chance, "restore", SOURCE | {"back": ("0", "2", "4", "9")})]
