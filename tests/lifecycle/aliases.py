"""Claims and releases aliases, as part of the steps that write and delete a subject's keys.

The model treats an alias as a row of its subject, whose only value is the alias's text. So the rules for files, moves,
erasures and restores apply to it as they do to a key.
"""
from concurrent.futures import ThreadPoolExecutor

import domicile

from invariants import is_in_journals, read_homes
from model import ABSENT, CANARY_SIZE, Model, Value
from needs import available, inherited, is_worth_trying, leave_unfinished, requires, to_change_directory
from outage import Needs
from rules import HOMES, SUBJECTS, aliases_under, rows_under, subject_of
from violation import Invariant, Violation
from world import State, World


def can_claim(world: World) -> bool:
    return world.has_level_3 and world.model.rules.has_subjects and world.site.state is not State.EMPTY


def unused_row(model: Model, subject: str) -> str | None:
    return next((row for row in aliases_under(subject + "/") if not model.values_of([row])), None)


def next_alias(model: Model, subject: str) -> Value | None:
    """The same text until it is erased, so that claims repeat, and follow releases."""
    for alias in model.values_of(aliases_under(subject + "/")):
        if alias not in model.erased | model.half_erased:
            return alias
    row = unused_row(model, subject)
    return Value.new(row, CANARY_SIZE) if row else None


def to_change_alias(world: World, alias: Value) -> Needs:
    return to_change_directory(world, world.model.policy_of(alias.key)) | inherited(world, [alias.key])


def claim(world: World, subject: str) -> None:
    model, native = world.model, world.site.application.native
    if can_claim(world) and (alias := next_alias(model, subject)):
        if not is_worth_trying(world, to_change_alias(world, alias)):
            return
        text = alias.data
        with requires(world, to_change_alias(world, alias), {alias.key: alias}):
            native.call(model.regions_of(alias.key), "claim", alias.key, lambda client: client.alias_set(text, subject))
            model.note_write(alias.key, alias, native.left_in_doubt, "claim")


def sign_up(world: World, value: Value, home: str) -> bool:
    """Creates the key's subject, the key and an alias in one transaction. Returns false if that does not apply."""
    model, native, subject = world.model, world.site.application.native, subject_of(value.key) or ""
    if not subject or subject in model.homes or world.site.restore or not can_claim(world):
        return False
    if (alias := next_alias(model, subject)) is None:
        return False
    text = alias.data

    def write(transaction: domicile.Transaction) -> None:
        transaction.put(value.key, value.data)
        transaction.alias_set(text, subject)

    needs = to_change_directory(world, home) | inherited(world, [value.key])
    with requires(world, needs, {value.key: value, alias.key: alias}, home) as attempt:
        native.call(model.rules.store_in[home], "sign-up", value.key,
                    lambda client: client.transaction(write, home=home))
        model.homes[subject] = home
        for written in (value, alias):
            model.note_write(written.key, written, native.left_in_doubt, "sign_up")
    if attempt.maybe_applied:
        leave_unfinished(world, rows_under(subject + "/"), needs)
    return True


def release(world: World, prefix: str) -> None:
    model, native = world.model, world.site.application.native
    for alias in model.values_of(aliases_under(prefix)):
        if model.current[alias.key] != ABSENT and is_worth_trying(world, to_change_alias(world, alias)):
            with requires(world, to_change_alias(world, alias), {alias.key: None}):
                native.call(model.regions_of(alias.key), "release", alias.key,
                            lambda client: client.alias_delete(alias.data))
                model.note_write(alias.key, None, native.left_in_doubt, "release")


def contend(world: World, text: bytes, subject: str, home: str) -> tuple[bool, bool]:
    """Returns whether the subject got the alias, and whether that took several attempts."""
    calls = 0

    def attempt(client: domicile.Client) -> bool:
        nonlocal calls
        calls += 1
        try:
            client.alias_set(text, subject, home=home)
        except domicile.ConflictError:
            return False
        return True

    return world.site.application.native.call(world.model.rules.store_in[home], "claim", subject, attempt), calls > 1


def race(world: World) -> None:
    """All subjects claim one text at once. One that loses its first attempt is not created and stores no text."""
    model, text = world.model, Value.new("", CANARY_SIZE).canary
    rows = {subject: row for subject in SUBJECTS if (row := unused_row(model, subject))}
    if not rows or world.site.restore or not can_claim(world):
        return
    if not available(world, to_change_directory(world, *HOMES) | inherited(world, rows.values())):
        return
    before = dict(model.homes)
    homes = dict(zip(SUBJECTS, HOMES)) | before
    with ThreadPoolExecutor() as pool:
        outcomes = dict(zip(rows, pool.map(lambda subject: contend(world, text, subject, homes[subject]), rows)))
    winners = [subject for subject, (won, _) in outcomes.items() if won]
    if len(winners) != 1:
        raise Violation(Invariant.WHOLE, "a race for an alias has no single winner", str(winners))
    read_homes(world)
    alias = Value(rows[winners[0]], text, CANARY_SIZE, "none")
    for subject, (won, retried) in outcomes.items():
        regions = model.rules.store_in[homes[subject]]
        if won:
            model.note_write(alias.key, alias, retried, "race")
        elif retried:
            # An attempt may have locked the alias and failed later, so no receipt of the winner covers that home.
            model.allow([alias], homes[subject])
            model.in_doubt[alias.key] |= {alias}
        elif world.site.cluster.clocks_were_ahead and is_in_journals(world, regions, text):
            # The home logged an attempt and rejected its time, and the library repeated it unseen.
            # That attempt had locked the alias, so it may have created the subject.
            model.rejected_in[alias] = regions
        elif subject in model.homes and subject not in before:
            world.report(Invariant.WHOLE, "the loser of a race for an alias is created", subject)
