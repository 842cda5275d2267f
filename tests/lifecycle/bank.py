"""An application that keeps working while a cluster or a jurisdiction is lost and restored, on all three ports.

It has an account under each prefix and in each home, which the other checks ignore. One thread for each account makes
requests during a step, and each request must be refused or agree with the account. After the step, what is restored
must serve, and what is unfilled must refuse with certainty.
"""
import random
import threading
import time
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager

from accounts import OPENING_BALANCE, Account
from expectations import COMMAND_S
from processes import PLACES, attempts
from rules import HOMES, PREFIXES, Rules
from tellers import HttpTeller, NativeTeller, RedisTeller, Refused, Teller
from violation import Invariant, Violation
from world import Site, World

MEAN_PAUSE_S = 0.5


def rules_of(world: World) -> Rules:
    return world.site.recovery.rules if world.site.recovery else world.model.rules


def policy_of(world: World, account: Account) -> str:
    return account.home or rules_of(world).policy_of(account.key, {}) or ""


def open_account(world: World, account: Account) -> None:
    native, regions = world.site.application.native, world.model.rules.store_in[policy_of(world, account)]
    for key in (account.key, account.voucher_key):
        native.call(regions, "put", key, lambda client: client.put(key, str(OPENING_BALANCE), home=account.home))
    if account.home:
        native.call(regions, "claim", account.key, lambda client: client.alias_set(account.alias, account.subject))
    world.accounts.append(account)


def open_accounts(world: World) -> None:
    """Before the first backup."""
    for account in (*(Account(prefix) for prefix in (*PREFIXES, "other/")), *(Account(home=home) for home in HOMES)):
        open_account(world, account)


def close_accounts(world: World, prefix: str) -> None:
    for account in world.accounts:
        account.is_closed |= account.key.startswith(prefix)


def lose_accounts(world: World, policies: Collection[str]) -> None:
    for account in world.accounts:
        if policy_of(world, account) in policies:
            account.fall_back()


@contextmanager
def reviving_vouchers(world: World) -> Iterator[None]:
    """`backup restore` into a policy that serves brings back the keys that were deleted since the backup."""
    for account in world.accounts:
        account.restore_edges += 1
    try:
        yield
    finally:
        for account in world.accounts:
            account.voucher = account.voucher | {True}
            account.restore_edges += 1


def may_visit(site: Site, account: Account, policy: str) -> bool:
    """`backup restore` alone lets a policy serve before its keys are back, so the operator holds the application."""
    recovery = site.recovery
    return not account.is_closed and (recovery is None or recovery.is_guarded
                                      or policy in recovery.restored | site.expectations.unfilled)


def must_serve(world: World, account: Account) -> bool:
    site, rules, policy = world.site, world.model.rules, policy_of(world, account)
    is_bound = rules.has_subjects if account.home else rules.policy_of(account.key, {}) == policy
    is_back = site.recovery is None or policy in site.recovery.restored
    return is_bound and is_back and bool(rules.write_from.get(policy))


@contextmanager
def tellers_of(world: World, account: Account) -> Iterator[list[Teller]]:
    """In a region of the account's policy, if possible one with a node that answers."""
    application, answering = world.site.application, {node.region for node in world.site.cluster.answering}
    allowed = rules_of(world).store_in[policy_of(world, account)]
    region = min((region for region in PLACES if region in allowed), key=lambda region: region not in answering)
    with closing(RedisTeller(application, region, account.home)) as redis:
        yield [NativeTeller(application, region, account.home, world.site.drivers, world.has_level_5), redis,
               HttpTeller(application, region, account.home)]


def ask(world: World, account: Account, request: Callable[[Teller], None], teller: Teller) -> Refused | None:
    try:
        request(teller)
    except Refused as refusal:
        return refusal
    except Violation as violation:
        if not account.is_closed:
            account.is_closed = True
            world.site.cluster.note(f"{request.__name__}: {violation}")
            raise
    return None


def keep_visiting(world: World, account: Account, is_spared: bool, done: threading.Event) -> None:
    """Each visit is a deposit and another request. They are not from the seed, since timing decides what they meet."""
    served, site, policy = time.monotonic(), world.site, policy_of(world, account)
    with tellers_of(world, account) as tellers:
        while not done.wait(random.uniform(0, 2 * MEAN_PAUSE_S)):
            if not may_visit(site, account, policy):
                continue
            teller = random.choice(tellers)
            if (refusal := ask(world, account, account.add, teller)) is None:
                served = time.monotonic()
            elif is_spared and time.monotonic() - served > COMMAND_S:
                raise Violation(Invariant.CONTAINED, "an application stops although its jurisdiction is up",
                                f"{account.key} on the {teller.port} port: {refusal}")
            if not done.is_set():
                ask(world, account, random.choice(account.requests), teller)


@contextmanager
def banking(world: World, spared: Collection[str] = ()) -> Iterator[None]:
    """Runs the block beside the application. The `spared` policies may stop only for a failover."""
    done = threading.Event()
    with ThreadPoolExecutor(max(1, len(world.accounts))) as pool:
        visitors = [pool.submit(keep_visiting, world, account, policy_of(world, account) in spared, done)
                    for account in world.accounts if not account.is_closed]
        with ExitStack() as ending:
            # Wrong data explains a failure of the block, and so is reported even then.
            ending.callback(report_all, world, [visitor.result for visitor in visitors])
            ending.callback(done.set)
            yield


def report_all(world: World, checks: list[Callable[[], None]]) -> None:
    for check in checks:
        try:
            check()
        except Violation as violation:
            world.report(violation.invariant, violation.kind, violation.detail)


def check_service(world: World, account: Account, teller: Teller) -> None:
    for _ in attempts():
        if (refusal := ask(world, account, account.add, teller)) is None:
            return
    raise Violation(Invariant.WAY_OUT, f"the {teller.port} port keeps refusing a deposit", f"{account.key}: {refusal}")


def check_refusals(world: World, account: Account, teller: Teller) -> None:
    for request in (account.add, *account.requests):
        refusal = ask(world, account, request, teller)
        where = f"{request.__name__} of {account.key} on the {teller.port} port"
        if refusal is None and request != account.log_in:
            raise Violation(Invariant.WHOLE, "an unfilled policy serves a request", where)
        if refusal is not None and refusal.maybe_applied:
            raise Violation(Invariant.WHOLE, "an unfilled policy leaves an outcome unknown", f"{where}: {refusal}")


def check_account(world: World, account: Account) -> None:
    with tellers_of(world, account) as tellers:
        for teller in tellers:
            if policy_of(world, account) in world.site.expectations.unfilled:
                check_refusals(world, account, teller)
                continue
            if must_serve(world, account):
                check_service(world, account, teller)
            else:
                ask(world, account, account.add, teller)
            # Each port gets every request in turn.
            account.visits += 1
            request = account.requests[(account.visits + account.visits // len(tellers)) % len(account.requests)]
            if refusal := ask(world, account, request, teller):
                world.site.cluster.note(f"{request.__name__} of {account.key} on the {teller.port} port: {refusal}")


def check_accounts(world: World) -> None:
    """Leaves out a policy without a quorum, since each of its requests would take seconds to fail."""
    accounts = [account for account in world.accounts
                if (policy := policy_of(world, account)) not in world.site.lost_policies
                and may_visit(world.site, account, policy)]
    with ThreadPoolExecutor(max(1, len(accounts))) as pool:
        report_all(world, [pool.submit(check_account, world, account).result for account in accounts])
    world.site.cluster.note(f"balances: {[(account.key, account.least, account.most) for account in accounts]}")


def resume_banking(world: World) -> None:
    """The steps since the last visit may have restored any earlier state."""
    lose_accounts(world, rules_of(world).store_in)
    check_accounts(world)
