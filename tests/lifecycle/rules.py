"""The names that the application uses, and the policies and bindings that place them."""
from dataclasses import dataclass, field
from typing import Any

from processes import PLACES

PREFIXES = ("a/", "b/")
SUBJECTS = ("cust/1", "cust/2")
HOMES = ("home-eu", "home-us")
# What steps_jurisdiction.py adds.
NEW_JURISDICTION, NEW_REGION, NEW_HOME = "ch", "zrh", "home-ch"
# The policies that a prefix can be bound to, and where each starts.
PLAIN_POLICIES = {"plain-1": "eu", "plain-2": "us", "plain-3": "eu"}
POLICY_PLACES = ("eu", "us", "*")
TARGETS = {"eu": "eu/de", "us": "us"}
KEYS = ("a/1", "a/2", "a/x/1", "b/1", "b/2", "other/1", "cust/1/p", "cust/1/q", "cust/2/p", "cust/2/q")
# The model's names for the aliases that a subject gets in a run. See aliases.py.
ALIASES = tuple(f"{subject}/@{number}" for subject in SUBJECTS for number in range(8))
ROWS = KEYS + ALIASES
# In the names of the keys and aliases of traffic.py.
REGULAR = "regular"

Regions = frozenset[str]


def subject_of(key: str) -> str | None:
    return next((subject for subject in SUBJECTS if key.startswith(subject + "/")), None)


def is_regular(name: str | bytes) -> bool:
    return REGULAR in (name if isinstance(name, str) else name.decode())


def keys_under(prefix: str) -> list[str]:
    return [key for key in KEYS if key.startswith(prefix)]


def aliases_under(prefix: str) -> list[str]:
    return [row for row in ALIASES if row.startswith(prefix)]


def rows_under(prefix: str) -> list[str]:
    return keys_under(prefix) + aliases_under(prefix)


def regions_in(selectors: list[str]) -> Regions:
    return frozenset(region for region, place in PLACES.items()
                     if any(selector == "*" or f"{place}/".startswith(f"{selector}/") for selector in selectors))


@dataclass(frozen=True)
class Features:
    """What differs between the clusters of two seeds. Everything else is always on."""
    owners: bool
    read_anywhere: bool
    write_anywhere: bool
    own_directory: bool
    # "yes", "late" or "no"; see steps_encryption.py.
    encryption: str
    # The shape of deploy/production.yaml: three nodes in each jurisdiction, and a directory in both.
    six_nodes: bool
    # Whether background checks compare the copies all the time, and so meet every step.
    checks_often: bool = False
    has_bank: bool = False

    @property
    def regions_of_nodes(self) -> list[str]:
        return ["fra", "dub", "nyc", "fra"] + (["nyc", "nyc"] if self.six_nodes else [])

    @property
    def directory(self) -> str:
        return "directory" if self.own_directory else "cust-directory"

    def policy(self, place: str) -> dict[str, Any]:
        """The three nodes in the EU all have a copy, so that one is left when two are lost."""
        has_one_node = place == NEW_JURISDICTION or (place == "us" and not self.six_nodes)
        return {"store_in": [place], "copies": 1 if has_one_node else 3, "shards": 1,
                "read_from": ["*" if self.read_anywhere else place],
                "write_from": ["*" if self.write_anywhere else place],
                **({"spread": "region"} if self.six_nodes and place == "*" else {}),
                # So that the ports of one jurisdiction can be asked for the other's keys.
                **({"transit": "any"} if self.six_nodes and self.read_anywhere else {}),
                **({"encrypted": True} if self.encryption == "yes" else {})}

    def home(self, place: str, owner: str) -> dict[str, Any]:
        return self.policy(place) | {"access_log": True} | ({"owners": [owner]} if self.owners else {})

    def subject_binding(self, homes: list[str]) -> dict[str, Any]:
        return {"subject": "segment", "among": homes, "default": "home-us",
                **({"directory": "directory"} if self.own_directory else {})}

    def policy_file(self, kept: "Rules | None" = None) -> dict[str, Any]:
        """The first rules, or the file that an operator has kept up to date with a lost cluster's."""
        places, prefixes = PLAIN_POLICIES, {"a/": "plain-1", "b/": "plain-2"}
        if kept is not None:
            selectors = {regions_in([place]): place for place in POLICY_PLACES}
            places = {name: selectors[kept.store_in[name]] for name in places if name in kept.store_in}
            prefixes = {prefix: kept.bindings[prefix] for prefix in PREFIXES if kept.bindings.get(prefix) in places}
        policies = {name: self.policy(place) for name, place in places.items()}
        homes = (kept or Rules()).homes
        for home in homes:
            policies[home] = self.home("us", "nyc") if home == "home-us" else self.home("eu", "fra")
        policies["catch-all"] = self.policy("*") | {"transit": "any"}
        if self.own_directory:
            policies["directory"] = policies["catch-all"] | (
                {"store_in": ["eu", "us"], "reads": "local"} if self.six_nodes else {"store_in": ["eu"]})
        return {"policies": policies, "bindings": prefixes | {"cust/": self.subject_binding(homes), "": "catch-all"}}


@dataclass(frozen=True)
class Rules:
    """The rules that a cluster has, as `policy list` and `binding list` show them."""
    store_in: dict[str, Regions] = field(default_factory=dict)
    write_from: dict[str, Regions] = field(default_factory=dict)
    # A subject binding has the empty string for its policy.
    bindings: dict[str, str] = field(default_factory=dict)

    @staticmethod
    def parse(policies: list[dict[str, Any]], bindings: list[dict[str, Any]]) -> "Rules":
        return Rules({policy["name"]: regions_in(policy["store_in"]) for policy in policies},
                     {policy["name"]: regions_in(policy["write_from"]) for policy in policies},
                     {binding["prefix"]: "" if binding.get("among") else binding["policy"] for binding in bindings})

    @property
    def has_subjects(self) -> bool:
        return self.bindings.get("cust/") == ""

    @property
    def homes(self) -> list[str]:
        return [*HOMES, *([NEW_HOME] if NEW_HOME in self.store_in else [])]

    def policy_of(self, key: str, homes: dict[str, str]) -> str | None:
        prefixes = [prefix for prefix in self.bindings if key.startswith(prefix)]
        if not prefixes:
            return None
        return self.bindings[max(prefixes, key=len)] or homes.get(subject_of(key) or "")
