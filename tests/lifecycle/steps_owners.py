"""A step in which the region that owns one home is down, while new clients use the other home."""
from administration import insist
from invariants import read_homes
from model import Value
from rules import SUBJECTS
from steps_cluster import start_nodes
from steps_data import SIZES, erase_subject, move_subject, put, write_with_domctl
from violation import Invariant
from world import World


def read_with_new_client(world: World, key: str) -> None:
    result = insist(world.site, "key", "get", key, "--as-region", "fra", final=[1])
    values = [value for value in world.model.permitted(key) if value is not None]
    if not any(value.data in result.output for value in values):
        world.report(Invariant.WHOLE, "a customer is not served while another home is down", str(result))


def owner_down(world: World, created: str) -> None:
    """While the US is down, a customer of the EU is read, and `created` becomes another."""
    model, cluster = world.model, world.site.cluster
    if not model.rules.has_subjects:
        return
    existing = next(subject for subject in SUBJECTS if subject != created)
    put(world, f"{existing}/p", home="home-eu")
    if model.homes[existing] != "home-eu":
        move_subject(world, existing, receipt="no")
    erase_subject(world, created)
    for node in cluster.running:
        if node.region == "nyc":
            cluster.kill(node)
    read_with_new_client(world, f"{existing}/p")
    value = Value.new(f"{created}/p", SIZES["small"])
    in_doubt = write_with_domctl(world, "key", "put", value.key, value.data.decode(), "--home", "home-eu",
                                 "--as-region", "fra")
    model.homes[created] = "home-eu"
    model.note_write(value.key, value, in_doubt, "owner_down")
    read_with_new_client(world, value.key)
    start_nodes(world)
    read_homes(world)
