"""Compares the diary with its model after each step, and adds a booking."""
import diary
from needs import available, to_write
from violation import Invariant
from world import State, World

# The steps that must leave the diary as it is.
HARMLESS = ("put", "fill", "import_keys", "delete", "transaction", "move_subject", "erase_key", "erase_subject",
            "audit_access", "rebind", "change_policy", "delete_policy", "kill", "drain", "step_clocks", "fill_disks",
            "check_cluster", "owner_down", "stop_node", "start_nodes", "backup", "schedule", "rotate_key", "prune",
            "begin_outage", "end_outage", "restart_healthy_node", "replace_healthy_node", "change_grant",
            "back_up_home", "damage_file", "fail_sync", "begin_network_fault", "end_network_fault", "hold_subject")


def may_book(world: World, keys: list[str]) -> bool:
    site, model = world.site, world.model
    policies = [model.policy_of(key) or "" for key in keys]
    return (world.has_level_5 and site.state in (State.SERVING, State.OUTAGE) and not site.recovery
            and all(model.rules.write_from.get(policy) for policy in policies)
            and not (site.expectations.unfilled | site.lost_policies) & set(policies)
            and available(world, to_write(world, *keys)))


def keep_diary(world: World, step: str) -> None:
    model, native = world.site.diary, world.site.application.native
    if step not in HARMLESS:
        model.setbacks.append(step)
    if policy := world.model.policy_of(diary.PREFIX):
        model.policies.add(policy)
    # A commit across shards would spread a version from the future, and with it weaken the seed's other checks.
    with_total = not world.shifts_clocks
    if not may_book(world, ["a/1", *(["other/1"] if with_total else [])]):
        return
    regions, number = world.model.regions_of(diary.PREFIX), len(model.history)
    found = native.call(regions, "range read", diary.PREFIX,
                        lambda client: client.transaction(lambda txn: diary.read(txn, with_total)))
    if flaw := model.flaw(found):
        world.report(Invariant.WHOLE, flaw, f"{found} after {model.setbacks or step}; it was {model.rows}")
    native.call(regions, "booking", diary.PREFIX,
                lambda client: client.transaction(lambda txn: diary.book(txn, number, with_total)))
    world.site.cluster.note(f"the diary had {found} after {model.setbacks or step}")
    model.note(diary.after_booking(found, number, with_total))
