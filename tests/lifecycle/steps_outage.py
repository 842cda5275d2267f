"""The steps that begin and end a standing fault, and those that only its seeds have."""
import json
import signal
import time

from administration import ACCESS, GUEST, insist, read_placement, read_rules, settle
from diagnosis import await_diagnosis
from expectations import REQUEST_S
from invariants import check_all
from needs import META, available, each, requires, writing
from outage import JURISDICTIONS, Outage, Resource
from processes import DISK_BYTES, PLACES, Node, attempts
from rules import ROWS
from steps_backup import forget_pruned
from steps_cluster import can_change_shards, decide_findings, replace
from steps_disk import bytes_under, occupy
from steps_keys import rotate_key
from traffic import REGULAR_KEYS, check_traffic, dismiss_crowd, sign_up_regulars
from violation import Invariant, Violation
from web import Request
from world import State, World

# Until then, a replica that has lost its quorum still serves reads under its lease.
LEASES_END_S = 2


def set_fault(world: World, node: Node, fault: str, is_on: bool) -> None:
    cluster = world.site.cluster
    node.is_sick, node.is_silent = is_on, is_on and fault == "silent"
    if fault == "down":
        (cluster.kill if is_on else cluster.start)(node)
    elif fault == "silent":
        cluster.send_signal(node, signal.SIGSTOP if is_on else signal.SIGCONT)
    elif fault == "full":
        occupy(node, DISK_BYTES - bytes_under(node.directory / "data") if is_on else 0)
    elif fault == "slow":
        (node.slow_flag.touch if is_on else node.slow_flag.unlink)()
    else:
        for kind in ("node", "policy") if fault == "locked" else ("policy",):
            cluster.set_key(node, kind, is_present=not is_on)


def set_target(world: World, name: str | None, is_present: bool) -> None:
    """A file takes the directory's place, so that no node can create it again."""
    directory, aside = world.home / f"target-{name}", world.home / f"target-{name}.aside"
    if name is None or world.bucket:
        return
    if is_present:
        directory.unlink()
        aside.rename(directory)
    else:
        directory.rename(aside)
        directory.touch()


def fail_over(world: World) -> None:
    """From then on, nothing may fail unless it needs what is out."""
    world.site.application.reconnect()
    with world.site.expectations.failover():
        check_traffic(world)
        check_all(world, scans=False)


def begin_outage(world: World, fault: str, where: str) -> None:
    site, cluster = world.site, world.site.cluster
    victims = ([node for node in cluster.nodes if node.region in JURISDICTIONS[where]] if where in JURISDICTIONS
               else [cluster.nodes[int(where)]])
    sign_up_regulars(world)
    settle(site)
    site.expectations.outage = outage = Outage(fault, where, victims, read_placement(world))
    site.state, site.doubts_before_outage = State.OUTAGE, dict(world.model.in_doubt)
    for node in victims:
        set_fault(world, node, fault, is_on=True)
    set_target(world, outage.lost_target, is_present=False)
    time.sleep(LEASES_END_S)
    if fault == "slow":
        # A disk is only found to be slow by its writes.
        fail_over(world)
    await_diagnosis(world)
    fail_over(world)


def healthy_node(world: World, index: str) -> Node:
    healthy = world.site.cluster.healthy
    return healthy[int(index) % len(healthy)]


def await_removal(world: World, node: Node) -> None:
    """Audits ask a decommissioned node until it has left the map, and settle() does not wait in an outage."""
    for _ in attempts():
        if all(not item["place"].endswith(node.label) for item in insist(world.site, "node", "list").items):
            return
    raise Violation(Invariant.CONTAINED, "a decommissioned node stays in the map", node.label)


def replace_healthy_node(world: World, node: str) -> None:
    assert world.outage is not None
    chosen = healthy_node(world, node)
    held = [policy for policy, shards in world.outage.placement.items()
            if any(chosen.name in shard for shard in shards)]
    needs = META | writing(*held) | each(Resource.NODES_WITH_ROOM, [chosen.region])
    if can_change_shards(world) and available(world, needs):
        dismiss_crowd(world)
        replace(world, [chosen])
        fail_over(world)
        await_removal(world, chosen)


def restart_healthy_node(world: World, node: str) -> None:
    cluster, chosen = world.site.cluster, healthy_node(world, node)
    dismiss_crowd(world)
    cluster.kill(chosen)
    cluster.start(chosen)
    # The traffic of a failover does not need every shard, so an election may outlast it.
    await_diagnosis(world)
    fail_over(world)


def end_outage(world: World) -> None:
    """Whatever was left pending now completes or has had no effect, and the checks after this step find out which."""
    site, model, outage = world.site, world.model, world.outage
    assert outage is not None
    dismiss_crowd(world)
    set_target(world, outage.lost_target, is_present=True)
    for node in outage.victims:
        set_fault(world, node, outage.fault, is_on=False)
    site.expectations.outage, site.state = None, State.SERVING
    site.application.reconnect()
    settle(site)
    for target in sorted(outage.unfinished_rotations):
        rotate_key(world, target)
    for _ in attempts():
        restores = insist(site, "restore", "status", final=[1, 14, 15, 16]).items
        is_idle = insist(site, "backup", "status").items[0]["state"] == "idle"
        if is_idle and not any(part["state"] in ("queued", "running") for part in restores):
            break
    else:
        world.report(Invariant.WAY_OUT, "a backup or restore outlasts the outage", str(restores))
    if outage.may_lack_index_rows:
        decide_findings(world)
    forget_pruned(world)
    model.adopt(read_rules(site))
    model.bound_for.clear()
    for key in ROWS:
        model.current[key] |= model.in_doubt[key]
    model.in_doubt = site.doubts_before_outage


def guest_statuses(world: World) -> set[int]:
    """How the healthy nodes answer the guest. Without a right, that is 403 even for a policy that is out."""
    path = f"/v1/explain?key={REGULAR_KEYS['catch-all']}&op=get"
    return {Request(node, world.site.application.guest_token, "GET", path).answer().status
            for node in world.site.cluster.healthy}


def change_grant(world: World) -> None:
    """Gives the guest a grant in the topology file, or deletes it. A node that is out must not hold that up."""
    site, cluster = world.site, world.site.cluster
    grants = guest_statuses(world) == {403}
    access = {"principals": {name: rights for name, rights in ACCESS.items() if grants or name != GUEST}}
    path = cluster.directory / "cluster-with-access.yaml"
    topology = json.loads(cluster.topology.read_text())
    # The file still has the nodes that were replaced since it was written.
    nodes = {node.name: topology["nodes"][node.name] for node in cluster.nodes}
    path.write_text(json.dumps(topology | {"nodes": nodes, "access": access}))
    with requires(world, META | each(Resource.HEALTHY_NODES, PLACES)):
        insist(site, "cluster", "up", str(path), str(cluster.directory), "--yes")
    if not available(world, META):
        return
    for _ in attempts(REQUEST_S):
        if (statuses := guest_statuses(world)) == {200 if grants else 403}:
            return
    world.report(Invariant.CONTAINED, f"cluster up does not {'add' if grants else 'revoke'} a grant",
                 f"the guest gets {statuses}")
