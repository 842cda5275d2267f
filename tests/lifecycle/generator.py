"""Turns a seed into a list of steps, without running any.

Each seed uses a random subset of the kinds of step, and prefers one prefix and one subject (swarm testing). So its few
steps meet on the same keys, and one defect does not end every run.
"""
import random

from rules import PREFIXES, SUBJECTS
from steps import FEATURES, KINDS, SERVING, WAY_BACK, Step

ALWAYS_DRAWN = ("put", "backup", "restore", "lose_quorum", *WAY_BACK.values())
OPENS_SECOND_CLUSTER = ("start_drill", "start_staging")
RESTORES = ("restore", "restore_part", "start_restore")
# The chance to leave a state other than SERVING, by the number of steps made in it.
CHANCE_TO_LEAVE = (0.1, 0.4, 0.7, 1)


class Generator:
    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.names = [name for name in KINDS if self.chance.random() < 0.5 or name in ALWAYS_DRAWN]
        self.favourites = (self.chance.choice(PREFIXES), self.chance.choice(SUBJECTS))
        self.steps: list[Step] = []
        self.state, self.steps_in_state = SERVING, 0
        self.steps_left_in_second_cluster = 0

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

    def add_ending(self) -> None:
        """Whatever the steps did, erasures must still complete, and the oldest backup must bring back the rest."""
        self.draw("erase_subject", {"subject": SUBJECTS})
        self.draw("erase_key", {"key": ("a/1", "b/1")})
        self.draw("delete", {"prefix": ("",)})
        self.draw("restore", {"source": ("backup",), "back": ("99",)})


def generate(seed: int, count: int) -> list[Step]:
    generator = Generator(seed)
    generator.draw("features", FEATURES)
    generator.draw("fill", {"size": ("small", "medium", "medium")})
    generator.draw("backup", {})
    while len(generator.steps) < count or generator.state is not SERVING or generator.steps_left_in_second_cluster > 0:
        generator.add_step()
    generator.add_ending()
    return generator.steps
