"""Compares the driver's scans, subject lists and exports with the model."""
import domicile

from invariants import check_value, check_whole_value
from model import ABSENT
from needs import available, inherited, reading, to_read, to_scan
from rules import KEYS, SUBJECTS, Regions, is_regular, keys_under, rows_under
from violation import Invariant
from world import State, World


def check_rows(world: World, rows: list[domicile.Entry], keys: list[str], how: str) -> None:
    """The rows must be those of `keys` that exist, in that order."""
    rows = [row for row in rows if not is_regular(row.key)]
    found = {row.key.decode(): row for row in rows}
    if [row.key.decode() for row in rows] != [key for key in keys if key in found]:
        return world.report(Invariant.WHOLE, f"keys are {how} twice, out of order or out of range",
                            f"{[row.key for row in rows]} of {keys}")
    for key in keys:
        if key not in found:
            check_value(world, key, None, how)
        elif found[key].value:
            check_whole_value(world, key, found[key].value, how)
        elif world.model.permitted(key) == ABSENT:
            world.report(Invariant.WHOLE, f"an absent key is {how}", key)


def check_range(world: World, regions: Regions, prefix: str, home: str | None) -> None:
    chance = world.chance
    reverse, keys_only, page_size = chance.random() < 0.7, chance.random() < 0.3, chance.choice((1, 3, 1000))
    start, end = sorted(chance.sample(keys_under(prefix), 2)) if chance.random() < 0.3 else ("", "")
    rows = world.site.application.native.call(regions, "scan", prefix, lambda client: list(client.scan(
        prefix, home=home, start=start, end=end, reverse=reverse, keys_only=keys_only, page_size=page_size)))
    keys = [key for key in sorted(KEYS, reverse=reverse) if key.startswith(prefix)
            and home in (None, world.model.policy_of(key)) and (not end or start <= key < end)]
    check_rows(world, rows, keys, "scanned in reverse" if reverse else "scanned in pages")


def check_subject_list(world: World, regions: Regions, home: str | None) -> None:
    model = world.model
    rows = world.site.application.native.call(
        regions, "subject list", "cust/", lambda client: list(client.subject_list("cust/", home=home, page_size=1)))
    listed = [(row.subject.decode(), row.home) for row in rows if not is_regular(row.subject)]
    expected = []
    for subject in SUBJECTS:
        names = (rows_under if world.has_level_4 else keys_under)(subject + "/")
        row, values = (subject, model.homes.get(subject)), [model.permitted(name) for name in names]
        has_keys = any(permitted != ABSENT if row in listed else None not in permitted for permitted in values)
        if has_keys and home in (None, row[1]):
            expected.append(row)
    if listed != expected:
        world.report(Invariant.WHOLE, "a subject list is wrong", f"{listed} in {home}, not {expected}")


def check_export(world: World, subject: str) -> None:
    keys = keys_under(subject + "/")
    rows = world.site.application.native.call(world.model.regions_of(keys[0]), "export", subject,
                                              lambda client: list(client.subject_export(subject)))
    check_rows(world, rows, keys, "exported")


def check_txn_range(world: World, subject: str) -> None:
    keys, reverse = keys_under(subject + "/"), len(world.model.history) % 2 == 0
    rows = world.site.application.native.call(
        world.model.regions_of(keys[0]), "range read", subject,
        lambda client: client.transaction(lambda txn: txn.scan(subject + "/", reverse=reverse)))
    check_rows(world, rows, sorted(keys, reverse=reverse), "read as a range")


def check_listings(world: World) -> None:
    """Not during a restore, which can give a subject a home at any time."""
    rules = world.model.rules
    if not world.has_level_3 or not rules.has_subjects or world.site.state in (State.EMPTY, State.RESTORING):
        return
    for home in rules.homes:
        if available(world, reading(home) | inherited(world, keys_under("cust/"))):
            check_range(world, rules.store_in[home], "cust/", home)
            check_subject_list(world, rules.store_in[home], home)
    if world.features.read_anywhere and available(world, to_scan(world, "")):
        check_range(world, frozenset(), "", None)
        check_subject_list(world, frozenset(), None)
    for subject in world.model.homes:
        if available(world, to_read(world, f"{subject}/p")):
            check_export(world, subject)
            if world.has_level_5:
                check_txn_range(world, subject)
