"""Steps that add a third jurisdiction to a serving cluster, and retire it. The bank keeps working through them."""
import signal

from accounts import Account
from administration import add_target, apply_rules, create_operator, insist, settle
from audits import check_audits
from bank import banking, check_accounts, close_accounts, open_account, resume_banking
from invariants import read_homes
from processes import attempts
from rules import HOMES, NEW_HOME, NEW_JURISDICTION, NEW_REGION, PLAIN_POLICIES
from steps_backup import backup
from steps_data import erase_subject, move_subject, put
from violation import Invariant, Violation
from world import World

SAVER = Account(home=NEW_HOME)


def has_new_jurisdiction(world: World) -> bool:
    return NEW_REGION in world.site.cluster.regions


def add_region(world: World) -> None:
    """Every node and client must trust the region's CA before its node joins."""
    site, cluster = world.site, world.site.cluster
    members = cluster.running
    cluster.regions.append(NEW_REGION)
    cluster.add_nodes([NEW_REGION])
    for node in members:
        cluster.send_signal(node, signal.SIGHUP)
    create_operator(site, NEW_REGION)
    insist(site, "cluster", "up", str(cluster.topology), str(cluster.directory))


def add_jurisdiction(world: World, subject: str = "cust/1", rebalance: str = "yes") -> None:
    """With a node, a target and a home, which the subject gets. A rebalance gives the node replicas and a vote."""
    site, model, features = world.site, world.model, world.features
    # A home stays in its binding for good, so a cluster gets this one only once.
    if NEW_HOME in model.rules.store_in or not model.rules.has_subjects:
        return
    resume_banking(world)
    with banking(world, spared=model.rules.store_in):
        add_region(world)
        add_target(world, NEW_JURISDICTION, NEW_JURISDICTION)
        apply_rules(site, {"policies": {NEW_HOME: features.home(NEW_JURISDICTION, NEW_REGION)},
                           "bindings": {"cust/": features.subject_binding([*HOMES, NEW_HOME])}})
        settle(site)
        if rebalance == "yes":
            insist(site, "shard", "rebalance", "--wait")
            settle(site)
        move_subject(world, subject, receipt="yes", home=NEW_HOME)
        put(world, f"{subject}/p", home=NEW_HOME)
    open_account(world, Account(home=NEW_HOME))
    check_accounts(world)


def empty_new_home(world: World, subjects: str) -> None:
    read_homes(world)
    for subject in [subject for subject, home in world.model.homes.items() if home == NEW_HOME]:
        if subjects == "moved":
            move_subject(world, subject, receipt="yes")
        elif subjects == "erased":
            erase_subject(world, subject)
    close_accounts(world, SAVER.subject)
    insist(world.site, "subject", "erase", SAVER.subject, "--as-region", NEW_REGION, "--wait")


def remove_region(world: World) -> None:
    site, cluster = world.site, world.site.cluster
    insist(site, "region", "drain", NEW_REGION, "--wait")
    for node in [node for node in cluster.nodes if node.region == NEW_REGION]:
        # A decommissioned node may end by itself, so it is no longer watched.
        cluster.nodes.remove(node)
        try:
            insist(site, "node", "decommission", node.label, "--confirm", node.label, final=[1])
            for _ in attempts():
                if all(item["region"] != NEW_REGION for item in insist(site, "node", "list").items):
                    break
            else:
                raise Violation(Invariant.WAY_OUT, "a decommissioned node stays in the map", node.label)
        finally:
            cluster.wipe(node)
    # Exit 1: an attempt with an unknown outcome has removed it.
    insist(site, "region", "remove", NEW_REGION, "--confirm", NEW_REGION, final=[1])
    cluster.regions.remove(NEW_REGION)
    site.application.leave(NEW_REGION)
    cluster.prepare()


def remove_target(world: World) -> None:
    """The operator destroys its backups, and the model restores none that had a part there."""
    for verb in ("remove", "forget"):
        insist(world.site, "backup", "target", verb, NEW_JURISDICTION, "--confirm", NEW_JURISDICTION, final=[1])
    del world.targets[NEW_JURISDICTION]
    world.volumes.pop(NEW_JURISDICTION, None)
    world.model.backups = [taken for taken in world.model.backups if NEW_HOME not in taken.rules.store_in]


def retire_jurisdiction(world: World, subjects: str = "moved") -> None:
    """The subjects are moved, erased or kept in their home, which goes to the EU. Its feed must continue from there."""
    site, model, features = world.site, world.model, world.features
    resume_banking(world)
    leaving = [name for name, regions in model.rules.store_in.items() if regions == {NEW_REGION}]
    with banking(world, spared=model.rules.store_in.keys() - leaving):
        empty_new_home(world, subjects)
        policies = {name: features.home("eu", "fra") if name == NEW_HOME else features.policy(PLAIN_POLICIES[name])
                    for name in leaving}
        apply_rules(site, {"policies": policies})
        settle(site)
        remove_target(world)
        remove_region(world)
        settle(site)
        backup(world)
    check_accounts(world)
    check_audits(world, every_one=True)
