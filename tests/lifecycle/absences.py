"""Checks how a cluster treats the targets, policies and feeds that it lacks."""
from collections.abc import Set
from typing import Any

from administration import insist, read_status
from diagnosis import check_verdicts
from feeds import feeds_in, is_elsewhere
from processes import Result
from rules import KEYS
from violation import Invariant
from world import World


def lacking_targets(world: World) -> list[str]:
    """Those that are not mounted, or that a new cluster has not added yet."""
    recovery = world.site.recovery
    return [name for name, volume in world.volumes.items()
            if not volume.is_mounted or (recovery is not None and name not in recovery.attached)]


def read_missing(world: World) -> dict[str, Any]:
    """Empty for a release that does not know what it lacks."""
    return dict(read_status(world.site).items[0].get("missing", {}))


def check_stand_ins(world: World) -> None:
    for name, volume in world.volumes.items():
        if changed := volume.changed_files():
            world.report(Invariant.WHOLE, f"a target is written to while it is {volume.shows}", f"{name}: {changed}")


def check_unfilled(world: World) -> None:
    """bank.py checks the other requests and ports."""
    site, model = world.site, world.model
    unfilled = site.expectations.unfilled
    for policy, key in {model.policy_of(key) or "": key for key in KEYS if model.policy_of(key) in unfilled}.items():
        for command in (("key", "get", key, "--as-region", min(model.regions_of(key))),
                        ("backup", "create", "--policy", policy)):
            if (result := site.cluster.domctl(*command)).exit in (0, 1):
                world.report(Invariant.WHOLE, f"an unfilled policy accepts {result.verb}", str(result))


def own_backups(world: World) -> list[dict[str, Any]]:
    """In the targets that can be read."""
    listed = world.site.cluster.domctl("backup", "list").items
    return [item for item in listed if item["id"].startswith(world.model.lineage[-1][:8])]


def check_backups_of_unfilled(world: World, earlier: Set[str] = frozenset()) -> None:
    """`earlier` has the IDs of the backups from before the policies became unfilled."""
    unfilled = world.site.expectations.unfilled
    for item in own_backups(world) if unfilled else ():
        if item["id"] not in earlier and (taken := unfilled & {entry["policy"] for entry in item["policies"]}):
            world.report(Invariant.WHOLE, "an unfilled policy is backed up", f"{item['id']} has {sorted(taken)}")


def check_table(world: World, result: Result, missing: Set[str], present: Set[str]) -> None:
    """Compares the final table of `cluster restore` with the nodes, and with the policies that are missing or back."""
    cluster = world.site.cluster
    states = {(item["kind"], item["name"].split("/")[-1]): item["state"] for item in result.items}
    absent = {node.name for node in cluster.nodes if node not in cluster.answering}
    flaws = [f"policy {name} is {states.get(('policy', name))}" for name in sorted(missing | present)
             if states.get(("policy", name)) not in (["missing"] if name in missing else ["present", "changed"])]
    flaws += [f"node {node.name} is {states.get(('node', node.name))}" for node in cluster.nodes
              if (states.get(("node", node.name)) == "missing") != (node.name in absent)]
    if result.exit == 0 and "missing" in states.values():
        flaws.append("the exit code is 0")
    if flaws:
        world.report(Invariant.VERDICT, "the table of cluster restore is wrong", f"{flaws}: {result} {result.items}")


def check_status(world: World) -> None:
    """What it says of policies is checked by reading their keys."""
    status, recovery = check_verdicts(world), world.site.recovery
    if recovery is None or not recovery.has_begun or not status.items:
        return
    check_unfilled(world)
    missing = status.items[0].get("missing", {})
    named = {target["url"] for target in missing.get("targets", [])}
    absent = {world.url_of(name) for name in world.volumes if name not in recovery.attached}
    if named != absent:
        world.report(Invariant.WHOLE, "status does not name the absent targets", f"{named}, not {absent}")
    states = {feed["name"]: feed["state"] for feed in insist(world.site, "feed", "list").items}
    for name in recovery.consumers:
        if states.get(name) == "active":
            world.report(Invariant.WHOLE, "a restored feed is not lost", name)
        elif name not in states and name not in missing.get("feeds", []):
            world.report(Invariant.WHOLE, "a feed vanishes in a disaster", f"{name} is not in {states} or {missing}")


def check_targets_in_receipt(world: World, keys: list[str], receipt: Result) -> None:
    """For a receipt that the model has not applied yet."""
    values = set(world.model.values_of(keys)) - world.model.erased - world.model.half_erased
    for name in lacking_targets(world):
        if not (held := world.volumes[name].values & values):
            continue
        # An absent target whose name is taken has a suffix.
        is_named = any(entry["target"].split("-")[0] == name and not entry["exclusion_stored"]
                       for item in receipt.items for entry in item.get("backups", []))
        if receipt.exit == 0:
            world.report(Invariant.ERASED, "a receipt is complete without a target", f"{name} has {held}: {receipt}")
        elif not is_named:
            world.report(Invariant.ERASED, "a receipt does not name a target that lacks the erasure",
                         f"{name} has {held}: {receipt}")


def check_lost_feeds_in_receipt(world: World, keys: list[str], receipt: Result) -> None:
    """The consumers of a lost cluster still have what they had read."""
    for name, consumer in world.site.recovery.consumers.items() if world.site.recovery else ():
        kept = [key for key in keys if key in consumer.index and not is_elsewhere(world.model, consumer, key)]
        listed = feeds_in(receipt).get(name)
        if kept and (listed is None or listed["acknowledged"] or not listed["lost"]):
            world.report(Invariant.ERASED, "a receipt omits a lost feed that has the name",
                         f"{name} has {kept}, and is listed as {listed} after {receipt}")
