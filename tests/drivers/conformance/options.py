"""Every driver takes the same options for each operation, and passes on those that guard it."""
import re
import time
from pathlib import Path

from cluster import PLACES
from driver import TIMEOUTS, Driver
from expect import equal

HEADER = Path(__file__).resolve().parents[3] / "client/domicile.h"
HERE, ABROAD = PLACES["fra"], PLACES["nyc"]

COMMON = {"timeout_ms": TIMEOUTS["timeout_ms"], "session": "options", "policy": "eu",
          "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"}
STRONG_READ = COMMON | {"read_for": HERE}
READ = STRONG_READ | {"read": "bounded", "staleness_max_ms": 1}
LIST = READ | {"home": "eu", "start": b"a", "end": b"z", "after": b"a", "limit": 2, "page_size": 1}
SCAN = LIST | {"reverse": True, "keys_only": True, "index": True}
WRITE = COMMON | {"written_for": HERE}
CLAIM = WRITE | {"require_home": "eu"}
PUT = CLAIM | {"ttl_ms": 3_600_000}
OTHER_PUT = WRITE | {"home": "eu", "expires_at_ms": (int(time.time()) + 86_400) * 1000}
# For each guard, a value that it must refuse, and how.
GUARDS = {"policy": ("us", "policy_mismatch"), "require_home": ("us", "policy_mismatch"),
          "read_for": (ABROAD, "residency_refused"), "written_for": (ABROAD, "residency_refused")}


def calls_on(subject: bytes) -> list[tuple[str, dict[str, object], dict[str, object]]]:
    """Each operation with its arguments and options, in an order in which all succeed."""
    key, other, alias = subject + b"/k", subject + b"/n", subject + b"@"
    puts: list[tuple[str, dict[str, object]]] = [
        ("put", {"key": key, "value": b"1"}), ("add", {"key": other, "amount": 1}),
        ("upload", {"key": key, "chunk": b"1", "count": 1}),
        ("transaction", {"steps": [("put", key, b"1"), ("keep", other, b"1")]}),
    ]
    return [
        *((operation, fields, options) for operation, fields in puts for options in (PUT, OTHER_PUT)),
        ("cas", {"key": subject + b"/new", "version": 0, "value": b"1"}, PUT),
        ("transaction", {"steps": [("append", key, b"1"), ("alias_set", alias, subject)]}, PUT | STRONG_READ),
        ("transaction", {"steps": [("get_many", key, other)]}, STRONG_READ),
        *((operation, {"key": key}, READ) for operation in ("get", "get_entry", "download")),
        ("get_many", {"keys": [key, other]}, STRONG_READ),
        *((operation, {"prefix": b"pat/"}, SCAN) for operation in ("scan", "scan_page")),
        *((operation, {"prefix": b"pat/"}, LIST) for operation in ("subject_list", "subject_page")),
        ("subject_export", {"subject": subject}, STRONG_READ),
        ("alias_set", {"alias": alias, "subject": subject}, CLAIM),
        ("alias_get", {"alias": alias}, READ),
        ("alias_list", {"subject": subject}, READ),
        ("alias_delete", {"alias": alias}, WRITE),
        ("delete", {"key": key}, WRITE),
    ]


def fields_of_dom_options() -> set[str]:
    text = re.sub(r"/\*.*?\*/", "", HEADER.read_text(), flags=re.S)
    return set(re.findall(r"(\w+);", text.partition("} dom_options;")[0].rpartition("{")[2])) - {"size", "actor"}


async def same_options(driver: Driver) -> None:
    client, subject = driver.dub, f"pat/{{{driver.name}-options}}".encode()
    calls = calls_on(subject)
    equal(fields_of_dom_options() - {name for _, _, options in calls for name in options}, set())
    await client.ok("session_new", session="options")
    await client.ok("subject_set", subject=subject, to="eu")
    for operation, fields, options in calls:
        for name in GUARDS.keys() & options.keys():
            if (operation, name) == ("alias_get", "read_for"):
                continue  # It reads only the directory, which every place may read.
            value, status = GUARDS[name]
            await client.refused(status, operation, **fields, **options | {name: value})
        await client.ok(operation, **fields, **options)
    for operation in ("subject_get", "subject_wait"):
        equal((await client.ok(operation, subject=subject, **READ)).text("home"), "eu")


async def places_need_no_region(driver: Driver) -> None:
    key = driver.key("eu", "party")
    await driver.dub.put(key, b"1", written_for="eu/fr")
    equal(await driver.dub.get(key, read_for="eu/fr/paris"), b"1")
    await driver.dub.refused("residency_refused", "get", key=key, read_for="asia/jp")


async def requests_for_another_place(driver: Driver) -> None:
    client, subject = driver.dub, driver.key("cust", "party")
    for key in (driver.key("eu", "other-party"), subject + b"/k"):
        await client.put(key, b"1", written_for=HERE, home="eu")
        await client.refused("residency_refused", "put", key=key, value=b"2", written_for=ABROAD)
        await client.refused("residency_refused", "transaction", steps=[("add", key, 1)], written_for=ABROAD)
        await client.refused("residency_refused", "get", key=key, read_for=ABROAD)
        await client.refused("residency_refused", "transaction", steps=[("get", key)], read_for=ABROAD)
        await client.refused("invalid", "get", key=key, read_for="not/a/place!")
        equal(await client.get(key, read_for=HERE), b"1")


async def required_home(driver: Driver) -> None:
    client, new, plain = driver.dub, driver.key("cust", "required"), driver.key("world", "required")
    steps = [("put", new + b"/k", b"1"), ("put", plain, b"1")]
    await client.ok("transaction", steps=steps, require_home="us")
    await client.refused("policy_mismatch", "transaction", steps=[(*step[:2], b"2") for step in steps],
                         require_home="eu")
    equal([await client.get(key) for _, key, _ in steps], [b"1", b"1"])
    equal((await driver.peer.dub.ok("subject_get", subject=new)).text("home"), "us")
    await client.refused("invalid", "put", key=new, value=b"1", home="eu", require_home="us")
    await driver.peer.dub.refused("invalid", "delete", key=new, require_home="us")


CHECKS = [same_options, places_need_no_region, requests_for_another_place, required_home]
