"""The conformance suite. tests/drivers/test_conformance runs it inside a demo, with the languages as arguments."""
import asyncio
import os
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial

import api
import counters
import feeds
import listing
import options
import outages
import transactions
from adapter import Adapter
from cluster import OUT
from driver import Driver, describe, each
from faults import histories_under_faults
from http_port import HttpPort

Test = Callable[[list[Driver]], Awaitable[None]]
HTTP_CHECKS = [*transactions.SHARED_CHECKS, listing.subject_lists_resume, listing.index_of_one_home,
               options.requests_for_another_place, options.required_home]


async def each_and_http(drivers: list[Driver], check: Callable[[Driver], Awaitable[None]]) -> None:
    await each([*drivers, HttpPort(drivers[0])] if check in HTTP_CHECKS else drivers, check)


def select_tests(part: str) -> dict[str, Test]:
    checks = [*api.CHECKS, *counters.CHECKS, *transactions.CHECKS, *listing.CHECKS, *options.CHECKS, *feeds.CHECKS]
    cheap: dict[str, Test] = {check.__name__: partial(each_and_http, check=check) for check in checks}
    cheap |= {test.__name__: test for test in (outages.replies_are_lost, outages.node_is_unreachable)}
    faults = {"faults": histories_under_faults}
    parts = {"all": cheap | faults, "api": cheap} | {name: {name: test} for name, test in (cheap | faults).items()}
    parts["feeds"] = {check.__name__: cheap[check.__name__] for check in feeds.CHECKS}
    parts["transactions"] = {name: test for name, test in cheap.items() if "transaction" in name}
    parts["http"] = {check.__name__: cheap[check.__name__] for check in HTTP_CHECKS}
    return parts.get(part) or sys.exit(f"PART must be one of: {' '.join(parts)}")


async def start_drivers(languages: list[str]) -> list[Driver]:
    drivers = []
    for language in languages:
        for arguments in (["blocking"], ["asyncio"]) if language == "python" else ([],):
            program = str(OUT / "drivers" / language / "adapter")
            drivers.append(Driver(await Adapter.start("-".join([language, *arguments]), program, *arguments)))
    if len(drivers) == 1:  # Its peer needs a process of its own, because an adapter has one feed for each name.
        drivers.append(Driver(await Adapter.start(f"{drivers[0].name}-2", program)))
    for driver, peer in zip(drivers, drivers[1:] + drivers[:1]):
        driver.peer = peer
    return drivers


async def passes(name: str, test: Awaitable[None]) -> bool:
    began = time.monotonic()
    try:
        await test
    except Exception as error:
        print(f"  FAILED: {name}: {describe(error)}")
        return False
    print(f"  {name}: {time.monotonic() - began:.1f} s")
    return True


async def main() -> int:
    tests = select_tests(os.environ.get("PART") or "all")
    drivers = await start_drivers(sys.argv[1:])
    try:
        results = [await passes("start", each(drivers, Driver.connect_regions))]
        if results[0]:
            results += [await passes(name, test(drivers)) for name, test in tests.items()]
        results.append(await passes("exit", each(drivers, lambda driver: driver.adapter.stop())))
    finally:
        for driver in drivers:
            if driver.adapter.process.returncode is None:
                driver.adapter.process.kill()
    print(f"| {sum(results)} of {len(results)} checks hold for {', '.join(driver.name for driver in drivers)}")
    return 0 if all(results) else 1


sys.exit(asyncio.run(main()))
