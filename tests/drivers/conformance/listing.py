"""Checks of ranges, cursors, homes, exports and aliases."""
import hashlib
import random

from adapter import Client, decode
from api import scan
from driver import Driver
from expect import equal, require

KEY_SIZE_MAX = 4096


async def first_column(client: Client, operation: str, **fields: object) -> list[bytes | None]:
    return [decode(row[0]) for row in (await client.ok(operation, **fields)).items("rows")]


async def fill(driver: Driver, prefix: bytes) -> list[bytes]:
    keys = [prefix + bytes([byte]) for byte in (0, 1, 65, 127, 128, 254, 255)]
    await driver.dub.ok("transaction", steps=[("put", key, b"1") for key in keys])
    return keys


async def scan_ranges(driver: Driver) -> None:
    client, prefix = driver.dub, driver.key("world", "range/")
    keys = await fill(driver, prefix)
    cases: list[tuple[dict[str, object], list[bytes]]] = [
        ({"start": keys[1], "end": keys[5]}, keys[1:5]),
        ({"start": keys[1], "end": keys[5], "reverse": True}, keys[4:0:-1]),
        ({"start": keys[4], "after": keys[2]}, keys[4:]),
        ({"start": keys[4], "after": keys[4]}, keys[5:]),
        ({"limit": 3, "reverse": True}, keys[:3:-1]),
        ({"limit": 100}, keys),
    ]
    for options, wanted in cases:
        equal(await first_column(client, "scan", prefix=prefix, page_size=2, **options), wanted)
    equal([row[:2] for row in await scan(client, prefix, keys_only=True)], [(key, b"") for key in keys])
    longest = keys[3].ljust(KEY_SIZE_MAX, b"x")
    await client.put(longest, b"1")
    equal(await first_column(client, "scan", prefix=prefix, after=longest), keys[4:])
    equal(await first_column(client, "scan", prefix=prefix, after=longest, reverse=True), keys[:3:-1])
    await client.refused("residency_refused", "scan", prefix=b"eu/", read_for="us/ny/nyc")


async def cursors_pass_between_languages(driver: Driver) -> None:
    prefix = driver.key("world", "pages/")
    keys = await fill(driver, prefix)
    for reverse in (False, True):
        options = {"prefix": prefix, "limit": 3, "page_size": 2, "reverse": reverse}
        wanted = sorted(keys, reverse=reverse)
        for client in (driver.dub, driver.peer.nyc, driver.peer.peer.fra):
            page = await client.ok("scan_page", **options)
            equal([decode(row[0]) for row in page.items("rows")], wanted[:3])
            options["cursor"], wanted = page.text("cursor"), wanted[3:]
        equal(options["cursor"], "")
    await driver.dub.refused("invalid", "scan_page", prefix=prefix, limit=1, cursor="nonsense")


async def a_page_is_one_request(driver: Driver) -> None:
    """The keys share a shard, whose reply has room for only two of them."""
    client, prefix = driver.dub, driver.key("eu", "wide/")
    keys = [prefix + name for name in (b"a", b"b", b"c")]
    for key in keys:
        await client.put(key, bytes(400_000))
    for limit in (3, 1000):
        page = await client.ok("scan_page", prefix=prefix, limit=limit)
        seen = [decode(row[0]) for row in page.items("rows")]
        require(len(seen) < 3, "the page was joined from several replies")
        equal(seen + await first_column(client, "scan", prefix=prefix, cursor=page.text("cursor")), keys)
    for limit, page_size in ((1001, 1001), (4, 3)):  # No request can return these, so they are joined.
        equal(await first_column(client, "scan_page", prefix=prefix, limit=limit, page_size=page_size), keys)


async def subject_lists_resume(driver: Driver) -> None:
    prefix = driver.key("cust", "resume-")
    names = [prefix + name for name in (b"a", b"b", b"c", b"d")]
    for name in names:
        await driver.dub.put(name + b"/k", b"1", home="us")
    options = {"prefix": b"cust/", "start": prefix, "end": prefix + b"z", "home": "us"}
    page = await driver.dub.ok("subject_page", limit=3, page_size=2, **options)
    equal(page.items("rows"), [[name.hex(), "us"] for name in names[:3]])
    options["cursor"] = page.text("cursor")
    equal(await first_column(driver.peer.nyc, "subject_list", **options), names[3:])
    last = await driver.nyc.ok("subject_page", limit=3, **options)
    equal((last.items("rows"), last.text("cursor")), ([[names[3].hex(), "us"]], ""))


async def index_of_one_home(driver: Driver) -> None:
    client, prefix = driver.nyc, driver.key("pat", "due/")
    keys = [prefix + f"{day}/{{{driver.name}}}".encode() for day in range(4)]
    await client.ok("transaction", steps=[("put", key, b"") for key in keys], home="us")
    day = {"prefix": prefix, "start": prefix + b"1/", "end": prefix + b"3/", "index": True}
    equal(await first_column(client, "scan", home="us", **day), keys[1:3])
    await client.refused("invalid", "scan", **day)
    await client.refused("invalid", "scan", prefix=b"cust/4", home="us", index=True)


async def one_home(driver: Driver) -> None:
    """New York may not read the home `eu`."""
    client, prefix = driver.nyc, driver.key("cust", "home-")
    homes = {prefix + b"a": "eu", prefix + b"b": "us", prefix + b"c": "us"}
    await client.ok("watch_open", watch="home", prefix=prefix, home="us")
    equal((await client.ok("watch_next", watch="home")).text("event"), "gap")
    for subject, home in homes.items():
        await driver.dub.put(subject + b"/k", b"1", home=home)
    equal((await client.ok("watch_next", watch="home")).data("key"), prefix + b"b/k")
    await client.ok("watch_close", watch="home")
    await client.refused("residency_refused", "scan", prefix=prefix)
    equal(await first_column(client, "scan", prefix=prefix, home="us"), [prefix + b"b/k", prefix + b"c/k"])
    names = {"prefix": b"cust/", "start": prefix, "end": prefix + b"z", "page_size": 2}
    rows = (await driver.dub.ok("subject_list", **names)).items("rows")
    equal([(decode(subject), home) for subject, home in rows], list(homes.items()))
    equal(await first_column(client, "subject_list", home="us", limit=1, **names), [prefix + b"b"])
    equal(await first_column(driver.dub, "subject_list", after=prefix + b"b", **names), [prefix + b"c"])


async def subject_export(driver: Driver) -> None:
    client, subject, wanted = driver.dub, driver.key("cust", "export"), []
    for name, count in ((b"/a", 1), (b"/b", 11), (b"/c", 12), (b"/d", 0)):
        chunk = random.randbytes(100_003)
        version = (await client.ok("upload", key=subject + name, chunk=chunk, count=count, home="eu")).version
        wanted.append([(subject + name).hex(), hashlib.sha256(chunk * count).hexdigest(), str(version)])
    equal((await client.ok("subject_export", subject=subject)).items("rows"), wanted)
    await driver.nyc.refused("residency_refused", "subject_export", subject=subject)
    await client.refused("residency_refused", "subject_export", subject=subject, read_for="us/ny/nyc")


async def aliases(driver: Driver) -> None:
    client, subject, alias = driver.dub, driver.key("cust", "named"), driver.key("mail", "a\0é")
    await client.ok("alias_set", alias=alias, subject=subject, home="eu")
    equal((await driver.peer.fra.ok("alias_get", alias=alias)).text("found"), f"{subject.hex()}:eu")
    taken = await client.refused("conflict", "alias_set", alias=alias, subject=subject + b"2", home="eu")
    equal(taken.data("key"), alias)
    equal(await first_column(client, "alias_list", subject=subject), [alias])
    for existed in (1, 0):
        equal((await client.ok("alias_delete", alias=alias)).number("existed"), existed)
    equal((await client.ok("alias_get", alias=alias)).text("found"), "-")
    await client.refused("invalid", "alias_set", alias=b"", subject=subject)


async def aliases_in_transactions(driver: Driver) -> None:
    client, owner, loser = driver.dub, driver.key("cust", "owner"), driver.key("cust", "loser")
    old, *names = (driver.key("login", name) for name in "abcd")
    await client.ok("transaction", steps=[("put", owner + b"/k", b"1"), ("alias_set", old, owner)], home="eu")
    await client.ok("transaction", steps=[("alias_delete", old, owner), *(("alias_set", n, owner) for n in names)])
    equal(await first_column(client, "alias_list", subject=owner), names)
    steps = [("put", loser + b"/k", b"1"), *(("alias_set", name, loser) for name in names)]
    lost = await client.refused("conflict", "transaction", steps=steps, home="us")
    require(lost.data("key") in names, f"the conflict does not name an alias: {lost}")
    equal(lost.number("attempts"), 2)
    equal(await client.get(loser + b"/k"), None)


CHECKS = [scan_ranges, cursors_pass_between_languages, a_page_is_one_request, subject_lists_resume, index_of_one_home,
          one_home, subject_export, aliases, aliases_in_transactions]
