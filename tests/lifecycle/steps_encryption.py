"""What an operator does with encryption keys between two steps: turns encryption on, rotates keys, and locks a home."""
from administration import insist, persist, settle
from processes import LOCKABLE_POLICY, attempts, jurisdiction_of
from rules import SUBJECTS
from steps_cluster import start_nodes
from violation import Invariant, Violation
from world import World


def mode_of_seed(seed: int) -> str:
    """Whether nodes encrypt from their start, from a rolling restart, or not at all."""
    return ("yes", "late", "no", "yes")[seed % 4]


def wait_for_rewriting(world: World) -> None:
    items = insist(world.site, "encryption", "status", "--wait", "--timeout", "60s").items
    if not items:
        world.report(Invariant.WHOLE, "encryption status is empty", "")
    world.site.cluster.may_have_plain_text = False


def turn_on(world: World) -> None:
    cluster = world.site.cluster
    cluster.encrypts = True
    for node in cluster.nodes:
        cluster.kill(node)
        start_nodes(world)
    wait_for_rewriting(world)


def rotate(world: World) -> None:
    """One node may be killed while the files are rewritten."""
    insist(world.site, "encryption", "rotate", *world.key_chance.choice([(), ("--data",), ("--data",)]))
    if world.key_chance.random() < 0.5:
        world.site.cluster.kill(world.key_chance.choice(world.site.cluster.nodes))
        start_nodes(world)
    wait_for_rewriting(world)


def wait_until_locked(world: World) -> None:
    cluster = world.site.cluster
    holders = [node for node in cluster.nodes if jurisdiction_of(node.region) == "eu"]
    for _ in attempts():
        result = cluster.domctl("encryption", "status", "--policy", LOCKABLE_POLICY)
        locked = [item for item in result.items
                  if any(policy["state"] == "locked" for policy in item.get("policies", []))]
        if len(locked) == len(holders):
            if result.exit == 0:
                world.report(Invariant.WHOLE, "encryption status succeeds while a key is locked", str(result))
            return
    raise Violation(Invariant.WAY_OUT, "a policy is not locked without its key", str(result))


def check_while_locked(world: World) -> None:
    site = world.site
    for subject in SUBJECTS:
        if world.model.homes.get(subject) == LOCKABLE_POLICY:
            read = site.cluster.domctl("key", "get", f"{subject}/p", "--as-region", "fra", "--timeout", "1s")
            # A subject that has been erased has no home to ask.
            if read.exit == 0 or (read.exit == 1 and None not in world.model.current[f"{subject}/p"]):
                world.report(Invariant.WHOLE, "a locked policy answers a read", str(read))
    other = persist(site, "key", "get", "other/1", "--as-region", "fra", final=[1])
    if other.exit not in (0, 1):
        world.report(Invariant.WAY_OUT, "a lock stops another policy", str(other))


def lock_and_unlock(world: World) -> None:
    """The EU takes its home's key away. One of its nodes may restart without it."""
    cluster = world.site.cluster
    if not world.model.rules.has_subjects:
        return
    for node in cluster.nodes:
        cluster.set_key(node, "policy", is_present=False)
    wait_until_locked(world)
    if world.key_chance.random() < 0.5:
        cluster.kill(cluster.nodes[0])
        cluster.start(cluster.nodes[0])
        world.site.application.reconnect()
        wait_until_locked(world)
    check_while_locked(world)
    for node in cluster.nodes:
        cluster.set_key(node, "policy", is_present=True)
    for _ in attempts():
        if cluster.domctl("encryption", "status").exit == 0:
            break
    settle(world.site)


def change_keys(world: World) -> None:
    """Every node is running."""
    draw = world.key_chance.random()
    if world.features.encryption == "late" and not world.site.cluster.encrypts:
        if draw < 0.3:
            turn_on(world)
    elif world.site.cluster.encrypts and draw < 0.1:
        rotate(world)
    elif world.site.cluster.encrypts and draw < 0.2:
        lock_and_unlock(world)
