"""What an operator does whatever the step: set up a cluster, change rules, and follow error messages (invariant 4)."""
import json
import time
from collections.abc import Collection
from typing import Any

from application import USER
from expectations import COMMAND_S
from processes import CLOCKS_WERE_AHEAD, CLUSTER, PLACES, Result, attempts
from rules import Rules
from violation import Invariant, Violation
from world import Site, State, World

# No quorum, unknown outcome, timed out, busy and cannot connect: the messages say to try again.
TRANSIENT_EXITS = (5, 6, 7, 8, 11)
# So do these: another operation is running, or a node has not yet seen the newest rules.
TRANSIENT_CODES = ("DOM-P005", "DOM-R004", "DOM-V002", "DOM-V004", "DOM-V005", "DOM-O003", "DOM-E001",
                   "DOM-S021")
OWNERS = ("fra", "nyc")
RIGHTS = {"": ["read", "write", "home"]}
GUEST = "token:guest"
ACCESS = {"admin:operator": {"role": "admin"}, "client:operator": {"grants": RIGHTS},
          f"redis:{USER}": {"grants": RIGHTS}, f"token:{USER}": {"grants": RIGHTS}, GUEST: {"grants": {"": ["read"]}}}
# The commands that are one read, write or transaction.
REQUESTS = ("key get", "key put", "key txn")


def is_transient(result: Result) -> bool:
    return result.exit in TRANSIENT_EXITS or result.code in TRANSIENT_CODES


def no_way_out(result: Result) -> Violation:
    return Violation(Invariant.WAY_OUT, f"{result.verb} keeps failing with {result.code}", str(result))


def persist_in_outage(site: Site, arguments: tuple[str, ...], final: Collection[int], certs: str) -> Result:
    expectations, began = site.expectations, time.monotonic()
    for _ in attempts():
        result = site.cluster.domctl(*arguments, certs=certs, limit=expectations.scaled(COMMAND_S))
        is_answer = result.exit in (0, *final) and result.exit not in TRANSIENT_EXITS
        if is_answer or result.code == "DOM-O001" or not (is_transient(result) or expectations.is_blocked):
            expectations.succeeded(result.verb, began, COMMAND_S)
            return result
        is_request = result.verb in REQUESTS
        expectations.failed(result.verb, result.complaint, began, maybe_applied=result.exit == 6 or not is_request,
                            may_pass=result.code in TRANSIENT_CODES or not (is_request or expectations.is_blocked))
    raise no_way_out(result)


def persist(site: Site, *arguments: str, final: Collection[int] = (), certs: str = "certs") -> Result:
    """Repeats a command while its error is transient, unless the exit code is in `final`."""
    if site.state is State.OUTAGE:
        return persist_in_outage(site, arguments, final, certs)
    for _ in attempts():
        result = site.cluster.domctl(*arguments, certs=certs)
        if CLOCKS_WERE_AHEAD in result.messages:
            with site.cluster.after_the_clock_step():
                result = site.cluster.domctl(*arguments, certs=certs)
        if result.exit == 0 or result.exit in final or not is_transient(result):
            return result
    raise no_way_out(result)


def insist(site: Site, *arguments: str, final: Collection[int] = (), certs: str = "certs") -> Result:
    """Runs a command that must be possible, and does what its errors ask for."""
    for _ in range(3):
        result = persist(site, *arguments, final=final, certs=certs)
        if result.exit == 0 or result.exit in final:
            return result
        if result.code == "DOM-O001":
            approve_proposals(site)
        elif arguments[:2] != ("cluster", "wait"):
            settle(site)
    raise no_way_out(result)


def approve_proposals(site: Site) -> None:
    for proposal in insist(site, "policy", "proposals").items:
        for owner in proposal["waiting_for"] if proposal["state"] == "waiting" else []:
            persist(site, "policy", "approve", proposal["id"], "--wait", certs=f"operator-{owner.split('/')[-1]}")


def read_status(site: Site) -> Result:
    """Waits until the cluster is healthy, or says that it waits for `cluster restore`."""
    for _ in attempts():
        result = insist(site, "status", final=[5] if site.recovery else [])
        if result.exit == 0 or (result.items and "restored yet" in result.items[0]["problem"]):
            return result
    raise no_way_out(result)


def settle(site: Site) -> None:
    """Waits until the cluster is healthy and idle, if it can be."""
    if site.recovery and "restored yet" in str(site.cluster.domctl("status").items):
        return
    if site.cluster.running == site.cluster.nodes and site.state is not State.OUTAGE:
        insist(site, "cluster", "wait", "--until", "healthy" if site.state is State.RESTORING else "settled")


def read_rules(site: Site) -> Rules:
    return Rules.parse(insist(site, "policy", "list").items, insist(site, "binding", "list").items)


def read_placement(world: World) -> dict[str, list[set[str]]]:
    nodes = insist(world.site, "node", "list").items
    placement = {"meta": [{node["place"].split("/")[-1] for node in nodes if node["meta"] == "voter"}]}
    for shard in insist(world.site, "shard", "list").items:
        placement.setdefault(shard["policy"], []).append({label.split("/")[-1] for label in shard["labels"]})
    return placement


def apply_rules(site: Site, change: dict[str, Any]) -> None:
    path = site.cluster.directory / "policies.yaml"
    path.write_text(json.dumps(change))
    insist(site, "policy", "apply", str(path), "--wait")
    site.model.adopt(read_rules(site))


def create_operator(site: Site, region: str) -> None:
    if not (site.cluster.home / f"operator-{region}").exists():
        insist(site, "cert", "create-operator", "--ca-dir", "ca", "--cluster", CLUSTER, "--place", PLACES[region],
               "--name", region, "--out", f"operator-{region}")


def create_secrets(site: Site) -> None:
    """Creates what is kept outside every cluster: the targets' key, and the certificates of the owners."""
    insist(site, "backup", "keygen", "backup.key")
    for owner in OWNERS:
        create_operator(site, owner)


def add_target(world: World, name: str, place: str) -> None:
    credentials = ["--credentials-file", str(world.bucket.credentials)] if world.bucket else []
    insist(world.site, "backup", "target", "add", name, world.url_of(name), *credentials, "--place", place,
           "--key-file", world.key_file(name), *(["--read-only"] if world.site.targets_read_only else []))
    world.targets[name] = place


def form_cluster(world: World, read_only: bool = False) -> None:
    """Takes the newest site from nothing to a cluster with targets, but no policies."""
    site, cluster = world.site, world.site.cluster
    cluster.add_nodes(world.features.regions_of_nodes)
    if world.clusters_ever == 1:
        create_secrets(site)
    formed = insist(site, "cluster", "up", str(cluster.topology), str(cluster.directory))
    site.model.lineage.append(formed.items[0]["id"])
    site.targets_read_only = read_only and world.programs.help_has("backup target", "--read-only")
    for name, place in list(world.targets.items()):
        add_target(world, name, place)


def enable_access_control(site: Site) -> None:
    path = site.cluster.directory / "access.yaml"
    path.write_text(json.dumps({"enabled": True, "principals": ACCESS}))
    user = insist(site, "access", "user", "add", USER, "--generate", final=[16])
    if user.exit != 0:
        user = insist(site, "access", "user", "change", USER, "--generate")
    site.application.password = user.items[0]["secret"]
    insist(site, "access", "apply", str(path))
    site.application.reconnect()


def create_token(site: Site, name: str) -> str:
    token = insist(site, "access", "token", "add", name, "--generate", final=[16])
    if token.exit != 0:
        token = insist(site, "access", "token", "change", name, "--generate")
    return str(token.items[0]["secret"])


def start_serving(world: World) -> None:
    """Sets up the newest site as a cluster of its own, with every feature on."""
    form_cluster(world)
    insist(world.site, "rules", "enable")
    if world.features.six_nodes or world.features.has_bank:
        world.site.application.token = create_token(world.site, USER)
    if world.features.six_nodes:
        world.site.application.guest_token = create_token(world.site, GUEST.removeprefix("token:"))
    enable_access_control(world.site)
    apply_rules(world.site, world.features.policy_file())
    settle(world.site)
    world.site.state = State.SERVING
