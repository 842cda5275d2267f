"""Compares a cluster with its model after each step: reads, scans, and every file of every node."""
import os
import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from administration import insist
from application import Refusal
from expectations import Unavailable
from model import CANARY_LETTERS, CANARY_SIZE, Value
from needs import available, inherited, to_look_up, to_read, to_scan
from processes import Node, attempts
from rules import ALIASES, KEYS, SUBJECTS, aliases_under, subject_of
from violation import Invariant, Violation
from world import State, World

# Shorter names would occur by chance in random bytes.
SEARCHED_KEYS = [key for key in KEYS if len(key) >= 7]
_MARK_LETTERS = bytes(byte in CANARY_LETTERS for byte in range(256))
_ZEROS = bytes(16384)


def canaries_in(data: bytes) -> Iterator[bytes]:
    marks, run = data.translate(_MARK_LETTERS), b"\1" * CANARY_SIZE
    at = marks.find(run)
    while at >= 0:
        yield data[at:at + CANARY_SIZE]
        at = marks.find(run, at + 1)


def without_padding(data: bytes) -> bytes:
    """Most of a journal segment is zeros, and searching them costs more than all other checks."""
    end = len(data)
    while data.endswith(_ZEROS, 0, end):
        end -= len(_ZEROS)
    return data[:end + len(_ZEROS)]


def files_under(directory: Path) -> Iterator[tuple[str, bytes]]:
    for folder, _, names in os.walk(directory):
        for name in names:
            try:
                data = without_padding(Path(folder, name).read_bytes())
            except FileNotFoundError:
                continue
            yield os.path.relpath(f"{folder}/{name}", directory), data


def values_in(world: World, data: bytes) -> set[Value]:
    return {world.model.by_canary[canary] for canary in canaries_in(data) if canary in world.model.by_canary}


def is_in_journals(world: World, regions: frozenset[str], text: bytes) -> bool:
    decryptor = world.site.cluster.decryptor
    for node in world.site.cluster.nodes:
        if node.region in regions:
            decryptor.learn_keys(node.directory / "data")
            for _, data in files_under(node.directory / "data" / "journal"):
                if text in data or any(text in plain for plain in decryptor.plain_texts(data)):
                    return True
    return False


def check_file(world: World, node: Node, path: str, data: bytes) -> set[Value]:
    """Returns the values that the file has, in plain text or encrypted."""
    model, cluster = world.model, world.site.cluster
    area = re.sub(r"^data/([^/]*).*", r"\1", path)
    values = values_in(world, data)
    if not cluster.may_have_plain_text:
        for found in [*values, *(key for key in SEARCHED_KEYS if key.encode() in data)]:
            world.report(Invariant.ENCRYPTED, f"plain text is in a file ({area})", f"{found} in {path} of {node.label}")
    for value in values.union(*(values_in(world, text) for text in cluster.decryptor.plain_texts(data))):
        where = f"{value} is in {path} of {node.label}"
        values.add(value)
        if area == "journal" and node.region in model.rejected_in.get(value, ()):
            continue
        if value in model.erased:
            world.report(Invariant.ERASED, f"an erased value is in a file ({area})", where)
        elif node.region not in model.allowed[value]:
            world.report(Invariant.RESIDENCY, f"a value is in a forbidden region ({area})",
                         f"{where}, but only allowed in {sorted(model.allowed[value])}")
    return values


def check_files(world: World) -> None:
    cluster = world.site.cluster
    for node in cluster.nodes:
        cluster.decryptor.learn_keys(node.directory / "data")
        for path, data in files_under(node.directory):
            if check_file(world, node, path, data) and not cluster.may_have_plain_text:
                world.has_decrypted_values = True


def check_bucket(world: World) -> None:
    """Everything in a target is encrypted, so no object or old version shows a value, erased or not."""
    for (key, _), data in (world.bucket.contents() if world.bucket else {}).items():
        for canary in set(canaries_in(data)) & world.model.by_canary.keys():
            world.report(Invariant.RESIDENCY, "a value is in a bucket", f"{world.model.by_canary[canary]} is in {key}")


def read_homes(world: World) -> None:
    """Waits until no subject is moving or being erased, and notes the homes."""
    for subject in SUBJECTS if world.model.rules.has_subjects else ():
        if not available(world, to_read(world, f"{subject}/p")):
            continue
        for _ in attempts():
            home, state = world.site.application.home_of(subject)
            if state not in ("moving", "erasing") or f"{subject}/p" in world.model.bound_for:
                break
        else:
            raise Violation(Invariant.WAY_OUT, f"a subject stays {state}", subject)
        world.model.homes.pop(subject, None)
        if home is not None:
            world.model.homes[subject] = home


def read_key(world: World, key: str) -> bytes | None:
    regions = world.model.regions_of(key)
    reply = world.site.application.call(regions, "GET", key)
    if not isinstance(reply, Refusal):
        return bytes(reply) if reply is not None else None
    if reply.startswith("RESIDENCY"):
        return None
    region = min(regions or {"fra"})
    read = insist(world.site, "key", "get", key, "--file", "value", "--as-region", region, final=[1, 3])
    return (world.home / "value").read_bytes() if read.exit == 0 else None


def check_value(world: World, key: str, data: bytes | None, how: str) -> Value | None:
    """`data` is the start of the value, or None for an absent key."""
    model = world.model
    value = model.by_canary.get(data[:CANARY_SIZE]) if data is not None else None
    step = model.changed_by.get(key, "setup")
    if data is not None and (value is None or value.key != key):
        raise Violation(Invariant.WHOLE, f"a value from another history after {step}", f"{key} is {data[:40]!r}")
    if value in model.erased:
        world.report(Invariant.ERASED, f"an erased value is {how} after {step}", str(value))
    elif value in model.accepted:
        world.report(Invariant.ERASED, f"a value whose erasure was accepted is {how} after {step}", str(value))
    elif value not in model.permitted(key):
        world.report(Invariant.WHOLE, f"a {'wrong value' if value else 'missing key'} is {how} after {step}",
                     f"{key} is {value}, but must be one of {set(model.permitted(key))}")
    return value


def check_whole_value(world: World, key: str, data: bytes | None, how: str) -> Value | None:
    value = check_value(world, key, data, how)
    if value is not None and value.data != data:
        world.report(Invariant.WHOLE, "a value is damaged", f"{value} has {len(data or b'')} of {value.size} bytes")
    return value


def readable(world: World, keys: Iterable[str]) -> list[str]:
    unfilled = world.site.expectations.unfilled
    return [key for key in keys if available(world, to_read(world, key)) and world.model.policy_of(key) not in unfilled]


def check_reads(world: World) -> None:
    model = world.model
    for key in readable(world, KEYS):
        value = check_whole_value(world, key, read_key(world, key) if model.rules.bindings else None, "read")
        if value is not None and value.ttl != "short" and world.site.restore is None and not model.in_doubt[key]:
            left = world.site.application.call(model.regions_of(key), "PTTL", key)
            if isinstance(left, int) and (left > 0) != (value.ttl == "long"):
                world.report(Invariant.WHOLE, "a value has the wrong TTL", f"{value} has {left} ms, not {value.ttl}")
        model.current[key] = frozenset({value})


def check_native_reads(world: World) -> None:
    """Includes subjects without a home, whose former home a client may still have cached."""
    model = world.model
    for key in readable(world, KEYS):
        if model.rules.write_from.get(model.policy_of(key) or "") or (subject_of(key) and model.rules.has_subjects):
            data = world.site.application.native.get(model.regions_of(key), key)
            check_whole_value(world, key, data, "read by the driver")


def check_alias_list(world: World, subject: str) -> None:
    model, rows = world.model, aliases_under(subject + "/")
    texts = world.site.application.native.call(
        model.regions_of(rows[0]), "alias list", subject,
        lambda client: client.alias_list(subject), if_not_restored=list) if subject in model.homes else []
    known = {alias.key: alias.data for alias in model.values_of(rows) if alias.data in texts}
    if texts != sorted(known.values()):
        world.report(Invariant.WHOLE, "a subject has a foreign alias", f"{subject} has {texts}")
    for row in rows:
        model.current[row] = frozenset({check_value(world, row, known.get(row), "listed as an alias")})


def check_lookup(world: World, alias: Value, region: str) -> None:
    """The index follows the home: a move updates it last, and a restore writes it second."""
    model, subject = world.model, subject_of(alias.key) or ""
    for _ in attempts():
        found = world.site.application.native.call(frozenset({region}), "lookup", alias.key,
                                                   lambda client: client.alias_get(alias.data), elsewhere=False,
                                                   if_not_restored=lambda: None)
        if found is None and world.site.restore and alias in model.permitted(alias.key):
            return
        check_value(world, alias.key, alias.data if found else None, "looked up as an alias")
        if found is None or found == (subject.encode(), model.homes.get(subject)):
            return
        read_homes(world)
    world.report(Invariant.WHOLE, "an alias resolves to another subject or home", f"{alias} in {region}: {found}")


def check_aliases(world: World) -> None:
    if world.has_level_3 and world.model.rules.has_subjects:
        for subject in SUBJECTS:
            if readable(world, [f"{subject}/p"]):
                check_alias_list(world, subject)
        for alias in world.model.values_of(ALIASES):
            home = world.model.policy_of(alias.key) if world.model.permitted(alias.key) == {alias} else None
            is_filled = world.model.policy_of(alias.key) not in world.site.expectations.unfilled
            for region in world.site.cluster.regions if is_filled else ():
                if available(world, to_look_up(world, home, region) | inherited(world, [alias.key])):
                    check_lookup(world, alias, region)


def check_scan(world: World) -> None:
    """A scan finds a subject's keys without the directory, so it can see what reads do not."""
    if not world.features.read_anywhere or world.site.state is State.EMPTY:
        return
    if not available(world, to_scan(world, "")):
        return
    rows = insist(world.site, "key", "scan", "", "--value-format", "utf8").items
    for key in KEYS:
        found = [row for row in rows if row["key"] == key]
        if len(found) > 1 and world.site.restore is None:
            world.report(Invariant.WHOLE, "a scan lists a key twice", key)
        if not found:
            check_value(world, key, None, "scanned")
        for row in found:
            if row.get("value"):
                check_value(world, key, row["value"].encode(), "scanned")


def check_restored_bindings(world: World) -> None:
    """A restore may place a key only as some earlier rules did, or refuse its writes."""
    model = world.model
    for key in KEYS:
        policy = model.policy_of(key)
        if policy is None or not model.rules.write_from.get(policy):
            continue
        is_placed = policy.startswith("home-") if subject_of(key) else model.regions_of(key) in model.placements[key]
        if not is_placed:
            world.report(Invariant.RESIDENCY, "a restore binds a prefix to other regions", f"{key} is under {policy}")


def check_all(world: World, scans: bool = True) -> None:
    for check in (read_homes, check_reads, check_native_reads, check_aliases, *([check_scan] if scans else [])):
        with suppress(Unavailable):
            check(world)
    check_files(world)
    check_bucket(world)
    world.model.follow_keys()
    record_moment(world)


def record_moment(world: World) -> None:
    """`--to` has a resolution of 1 ms, so no write may be closer than that to the moment."""
    time.sleep(0.003)
    world.model.record_moment(time.time())
    time.sleep(0.003)
