"""The table of steps. To add a step, write its function and add a row."""
from collections.abc import Callable
from dataclasses import dataclass

import steps_backup as backups
import steps_cluster as clusters
import steps_damage as damages
import steps_data as data
import steps_disaster as disasters
import steps_disk as disks
import steps_holds as holds
import steps_import as imports
import steps_jurisdiction as jurisdictions
import steps_keys as keys
import steps_lists as lists
import steps_lost_jurisdiction as lost_jurisdictions
import steps_network as networks
import steps_outage as outages
import steps_outage_restore as outage_restores
import steps_owners as owners
from needs import ALL_NODES, ALL_TARGETS, META
from outage import FAULTS, NOTHING, SCOPES, Needs
from rules import HOMES, KEYS, PLAIN_POLICIES, POLICY_PLACES, PREFIXES, SUBJECTS, TARGETS
from volumes import SIGHTS
from world import State

SERVING, NODE_DOWN, EMPTY, RESTORING = State.SERVING, State.NODE_DOWN, State.EMPTY, State.RESTORING
OUTAGE = State.OUTAGE
ALWAYS = (SERVING, OUTAGE)
ANY_STATE = (SERVING, NODE_DOWN, EMPTY, RESTORING, OUTAGE)
NOT_EMPTY = (SERVING, NODE_DOWN, RESTORING, OUTAGE)
YES_NO = ("yes", "no")
NODES = ("0", "1", "2", "3")
POLICIES = tuple(PLAIN_POLICIES)
SOURCE = {"source": ("newest", "backup", "latest", "time", "time"), "back": ("0", "0", "1", "2", "3"),
          "overwrite": YES_NO}
FEATURES = {"owners": YES_NO, "read_anywhere": ("yes", "yes", "no"), "write_anywhere": YES_NO,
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
    # What the step needs during an outage, unless its function says so for each operation. See needs.py.
    needs: Needs = NOTHING


KINDS = {
    "put": Kind(data.put, 2, {"key": KEYS, "size": ("small",) * 5 + ("medium", "large"), "home": HOMES,
                              "ttl": ("none",) * 5 + ("long", "long", "short")}, ANY_STATE, in_second_cluster=True),
    "fill": Kind(data.fill, 2, {"prefix": ("", "", "cust/")}, NOT_EMPTY),
    "import_keys": Kind(imports.import_keys, 1, {"prefix": PREFIXES, "form": ("csv", "tsv", "jsonl"),
                                                 "size": ("small", "small", "large")}, ALWAYS),
    "delete": Kind(data.delete, 1, {"prefix": ("", "", "cust/", "a/", "b/1")}, NOT_EMPTY, None, True),
    "transaction": Kind(data.transaction, 2, {"first": KEYS, "second": KEYS}, NOT_EMPTY),
    "move_subject": Kind(data.move_subject, 3, {"subject": SUBJECTS, "receipt": YES_NO}, NOT_EMPTY, None, True),
    "erase_key": Kind(data.erase_key, 3, {"key": KEYS}, ANY_STATE, in_second_cluster=True),
    "erase_prefix": Kind(data.erase_prefix, 3, {"prefix": (*PREFIXES, "a/x/", "cust/1/")}, ANY_STATE, None, True),
    "erase_subject": Kind(data.erase_subject, 4, {"subject": SUBJECTS}, ANY_STATE, in_second_cluster=True),
    "audit_access": Kind(data.audit_access, 1, {"key": ("cust/1/p", "cust/2/p")}, ALWAYS, needs=ALL_NODES),
    "rebind": Kind(clusters.rebind, 4, {"prefix": PREFIXES, "policy": POLICIES}, (*ALWAYS, NODE_DOWN)),
    "change_policy": Kind(clusters.change_policy, 2, {"policy": POLICIES, "place": POLICY_PLACES}, ALWAYS),
    "delete_policy": Kind(clusters.delete_policy, 3, {}, ALWAYS, needs=META),
    "kill": Kind(clusters.kill, 2, {"node": NODES}, (SERVING, RESTORING)),
    "drain": Kind(clusters.drain, 2, {"node": NODES}, (SERVING, RESTORING)),
    "step_clocks": Kind(clusters.step_clocks, 2, {"key": ("a/1", "b/1", "cust/1/p")}),
    "fill_disks": Kind(disks.fill_disks, 2, {"nodes": ("one", "all"), "restart": YES_NO, "key": ("a/1", "b/1")}),
    "check_cluster": Kind(clusters.check_cluster, 1, {}, ALWAYS, needs=ALL_NODES),
    "owner_down": Kind(owners.owner_down, 2, {"created": SUBJECTS}),
    "stop_node": Kind(clusters.stop_node, 4, {}, leads_to=NODE_DOWN),
    "start_nodes": Kind(clusters.start_nodes, 1, {}, (NODE_DOWN,), SERVING),
    "lose_quorum": Kind(clusters.lose_quorum, 4, {}, (NODE_DOWN,), SERVING),
    "total_loss": Kind(clusters.total_loss, 4, {"rules": ("first", "restored")}, leads_to=EMPTY),
    "start_drill": Kind(clusters.start_drill, 2, {"rules": ("first", "restored", "restored")}, leads_to=EMPTY),
    "start_staging": Kind(clusters.start_staging, 1, {}),
    "end_second_cluster": Kind(clusters.end_second_cluster, 0, {}, ANY_STATE, SERVING, True),
    "backup": Kind(backups.backup, 2, {"policy": ("all",) * 6 + POLICIES, "full": YES_NO}, (*ALWAYS, RESTORING)),
    "schedule": Kind(backups.schedule, 1, {"target": tuple(TARGETS)}, ALWAYS, needs=META | ALL_TARGETS),
    "rotate_key": Kind(keys.rotate_key, 3, {"target": tuple(TARGETS)}, (*ALWAYS, NODE_DOWN), SERVING),
    "prune": Kind(backups.prune, 2, {}, (*ALWAYS, RESTORING)),
    "restore": Kind(backups.restore, 3, SOURCE, (SERVING, EMPTY), SERVING, True),
    "restore_part": Kind(backups.restore, 2, SOURCE | {"scope": (*PREFIXES, *SUBJECTS, *TARGETS, "plain-1")},
                         (SERVING, EMPTY), in_second_cluster=True),
    "start_restore": Kind(backups.start_restore, 3, {"back": ("0", "1"), "overwrite": YES_NO},
                          (SERVING, EMPTY), RESTORING),
    "finish_restore": Kind(backups.finish_restore, 1, {}, (RESTORING,), SERVING),
}
# Only seeds with a standing fault draw these.
OUTAGE_KINDS = {
    "begin_outage": Kind(outages.begin_outage, 0, {"fault": FAULTS, "where": SCOPES}, leads_to=OUTAGE),
    "end_outage": Kind(outages.end_outage, 0, {}, (OUTAGE,), SERVING),
    "restart_healthy_node": Kind(outages.restart_healthy_node, 3, {"node": NODES}, (OUTAGE,)),
    "replace_healthy_node": Kind(outages.replace_healthy_node, 2, {"node": NODES}, (OUTAGE,)),
    "change_grant": Kind(outages.change_grant, 3, {}, (OUTAGE,)),
    "back_up_home": Kind(backups.backup, 3, {"policy": HOMES, "full": YES_NO}, (OUTAGE,)),
    "restore_in_outage": Kind(outage_restores.restore, 8, {"scope": (*HOMES, *HOMES, *SUBJECTS, *PREFIXES, "all"),
                                                           "back": ("0", "0", "1"), "overwrite": YES_NO}, (OUTAGE,)),
}
WAYS = ("cluster_restore", *disasters.WAYS)
# Only seeds with a disaster draw these.
DISASTER_KINDS = {
    "mount": Kind(disasters.mount, 0, {"eu": SIGHTS, "us": SIGHTS}, (SERVING, NODE_DOWN, EMPTY)),
    "lose_cluster": Kind(disasters.lose_cluster, 0, {}, (SERVING, NODE_DOWN, EMPTY), EMPTY),
    "restore_stage": Kind(disasters.restore_stage, 2, {"way": WAYS, "scope": ("all",) * 4 + (*TARGETS, *HOMES)},
                          (EMPTY,)),
    "restore_without_nodes": Kind(disasters.restore_without_nodes, 0,
                                  {"subject": SUBJECTS, "key": ("a/1", "b/1", "b/2", "cust/1/p", "cust/2/p"),
                                   "prefix": ("a/x/", "b/2", "cust/2/q"), "us": ("own", "absent")}, (EMPTY,)),
    "back_up_stage": Kind(disasters.back_up_stage, 2, {}, (EMPTY,)),
    "finish_recovery": Kind(disasters.finish_recovery, 0, {"way": WAYS}, (EMPTY,), SERVING),
}
# These are inserted into a seed's other steps.
DAMAGE_KINDS = {
    "damage_file": Kind(damages.damage_file, 3, {"node": NODES, "area": tuple(damages.AREAS),
                                                 "way": damages.DAMAGE_WAYS}),
    "fail_sync": Kind(damages.fail_sync, 2, {"nodes": ("one", "all"), "area": damages.SYNCED_AREAS}),
}
# So are these, with steps of IN_NETWORK_FAULT between them.
NETWORK_KINDS = {
    "begin_network_fault": Kind(networks.begin_network_fault, 0, {"fault": networks.NETWORK_FAULTS}),
    "end_network_fault": Kind(networks.end_network_fault, 0, {}),
}
# So are these, with steps of WITH_NEW_JURISDICTION between them.
JURISDICTION_KINDS = {
    "add_jurisdiction": Kind(jurisdictions.add_jurisdiction, 0, {"subject": SUBJECTS, "rebalance": YES_NO}),
    "retire_jurisdiction": Kind(jurisdictions.retire_jurisdiction, 0, {"subjects": ("moved", "erased", "kept")}),
    "lose_jurisdiction": Kind(lost_jurisdictions.lose_jurisdiction, 0,
                              {"where": ("eu", "us"), "how": ("destroyed", "cut_off"),
                               "lacks": ("nothing", "nodes", "targets")}),
}
# These come before the ending of some seeds. A new row in KINDS itself would change the steps of every seed.
LATE_KINDS = {
    "erase_list": Kind(lists.erase_list, 2, {"form": tuple(lists.FORMS)}),
    "hold_subject": Kind(holds.hold_subject, 2, {"subject": SUBJECTS, "preserve": YES_NO, "node": NODES}),
    "retain_keys": Kind(holds.retain_keys, 2, {"node": NODES}),
}
SPECIAL_KINDS = OUTAGE_KINDS | DISASTER_KINDS | DAMAGE_KINDS | NETWORK_KINDS | JURISDICTION_KINDS | LATE_KINDS
KINDS |= SPECIAL_KINDS
ERASURES = ("erase_key", "erase_prefix", "erase_subject")
# The other steps that run between the stages of a recovery, and those that run while a volume is away.
BETWEEN_STAGES = ("put", *ERASURES)
WITHOUT_TARGETS = (*BETWEEN_STAGES, "delete", "transaction", "kill", "drain", "stop_node", "start_nodes")
# Any other step first ends a network fault.
IN_NETWORK_FAULT = (*BETWEEN_STAGES, "fill", "import_keys", "delete", "transaction", "move_subject", "rebind",
                    "change_policy", "kill")
# Any other step first retires the third jurisdiction.
WITH_NEW_JURISDICTION = (*IN_NETWORK_FAULT, "backup", "audit_access", "check_cluster")
# The bank works beside the other steps of a recovery. The first of these has no cluster, and the second runs it itself.
WITHOUT_BANK = ("lose_cluster", "restore_without_nodes")
# The step that takes a cluster from each state back to serving, if the list of steps does not.
WAY_BACK = {NODE_DOWN: "start_nodes", EMPTY: "restore", RESTORING: "finish_restore", OUTAGE: "end_outage"}
# A scan costs a process. What these steps could hide from reads shows in the scan after a later step.
WITHOUT_SCAN = ("put", "fill", "delete", "backup", "prune", "schedule", "audit_access", "stop_node",
                "begin_network_fault")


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
