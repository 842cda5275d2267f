"""The application's part of a round. It replaces its data, so the number of live keys stays the same."""
import os
from collections import deque
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

import domicile

from administration import insist
from application import Refusal
from native import NativeClients
from processes import PATIENCE_S, attempts
from rules import HOMES
from web import Request
from world import Site

CUSTOMERS = 120
CUSTOMERS_PER_ROUND = 12
CLIENTS_PER_ROUND = 20
PLAIN_KEYS = 50
PREFIXES = ("a", "b", "other")
# A shard keeps a deduplication record for each of 64 consecutive writes of a client, and 65,536 records in all.
DEDUPLICATION_CLIENTS, DEDUPLICATION_SLOTS = 1024, 64
REGION_OF_HOME = dict(zip(HOMES, ("fra", "nyc")))
# The name of a feed, and its prefix.
FEEDS = {"customers": "cust/", "plain": "a/"}
SCRIPT = "return redis.call('SET', KEYS[1], ARGV[1]) -- %d"


def fill_slots(client: domicile.Client, keys: list[str], size: int) -> None:
    """Leaves a client's full set of deduplication records in each key's shard. The records of one client compress
    together, so the tables keep their size on disk only if new clients write as much as those that they displace."""
    for write in [client.start_put(key, os.urandom(size)) for key in keys for _ in range(DEDUPLICATION_SLOTS)]:
        write.result()


class Workload:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.customers: deque[int] = deque()
        self.customers_ever = 0
        self.requests = 0
        self.feeds: dict[str, domicile.Feed] = {}

    def call(self, verb: str, operation: Callable[[domicile.Client], Any], region: str = "fra",
             clients: NativeClients | None = None) -> Any:
        self.requests += 1
        return (clients or self.site.application.native).call(frozenset({region}), verb, "the soak", operation)

    def redis(self, *words: str | bytes) -> None:
        self.requests += 1
        if isinstance(reply := self.site.application.call(frozenset({"fra"}), *words), Refusal):
            raise RuntimeError(f"Redis {words[0]!s} was refused: {reply}")

    def fill_deduplication_tables(self) -> None:
        """Otherwise the tables that visitors write to would grow towards their limit for the whole run."""
        subjects = [f"cust/filler-{home}" for home in HOMES]
        for subject, home in zip(subjects, HOMES):
            self.call("put", lambda client: client.put(f"{subject}/key", "", home=home), REGION_OF_HOME[home])
        for _ in range(DEDUPLICATION_CLIENTS):
            with closing(self.site.application.native.connect("fra", PATIENCE_S)) as client:
                fill_slots(client, [f"{prefix}/key" for prefix in (*PREFIXES, *subjects)], 0)

    def start(self) -> None:
        self.fill_deduplication_tables()
        for name, prefix in FEEDS.items():
            insist(self.site, "feed", "create", name, prefix, "--consumer", "client:operator")
            self.feeds[name] = self.site.application.native.client_in("fra").feed(name)
        for _ in range(CUSTOMERS):
            self.add_customer()

    def add_customer(self) -> None:
        number, self.customers_ever = self.customers_ever, self.customers_ever + 1
        subject, home = f"cust/{number:08}", HOMES[number % 2]

        def register(transaction: domicile.Transaction) -> None:
            transaction.put(f"{subject}/profile", os.urandom(200))
            transaction.put(f"{subject}/orders", os.urandom(1000))
            transaction.alias_set(f"{number:08}@example.net", subject)

        self.call("registration", lambda client: client.transaction(register, home=home), REGION_OF_HOME[home])
        self.customers.append(number)

    def replace_customers(self) -> str:
        """One customer moves to the other home. Returns the last of those who leave."""
        number = self.customers[CUSTOMERS // 2]
        mover, home = f"cust/{number:08}", HOMES[(number + 1) % 2]
        self.call("move", lambda client: client.subject_move(mover, home))
        self.call("wait", lambda client: client.subject_wait(mover))
        for _ in range(CUSTOMERS_PER_ROUND):
            self.add_customer()
            subject = f"cust/{self.customers.popleft():08}"
            self.call("erasure", lambda client: client.subject_erase(subject))
            self.call("wait", lambda client: client.subject_wait(subject))
        return subject

    def visit(self, index: int) -> None:
        """A client that connects, makes a few requests and never returns."""
        clients = NativeClients(self.site.cluster, self.site.expectations)
        call = partial(self.call, region=("fra", "dub", "nyc")[index % 3], clients=clients)
        number = self.customers[index]
        try:
            call("login", lambda client: client.alias_get(f"{number:08}@example.net"))
            call("get", lambda client: client.get(f"cust/{number:08}/profile"))
            keys = [f"cust/{number:08}/orders", *(f"{prefix}/visit/{index}" for prefix in PREFIXES)]
            call("puts", partial(fill_slots, keys=[keys[index // len(HOMES) % len(keys)]], size=100))
        finally:
            clients.close()

    def use_native_port(self, round_number: int) -> None:
        def transfer(transaction: domicile.Transaction) -> None:
            for key in ("a/balance", "b/balance"):
                transaction.put(key, b"%08d" % (int(transaction.get(key) or 0) + 1))

        def upload(client: domicile.Client) -> None:
            with client.upload("a/large") as stream:
                stream.write(b"%08d" % round_number * 150_000)  # Compressible, so that it hides nothing on disk.

        with self.site.application.native.client_in("fra").watch("a/") as watch:
            for index in range(PLAIN_KEYS):
                self.call("put", lambda client: client.put(f"a/{index}", os.urandom(500)))
                self.call("get", lambda client: client.get(f"a/{index}"))
                self.call("put", lambda client: client.put(f"b/session/{round_number}/{index}", "open", ttl=2))
            watch.poll(1)
        for _ in range(10):
            self.call("transaction", lambda client: client.transaction(transfer))
        self.call("upload", upload)

    def use_front_ends(self, round_number: int) -> None:
        application = self.site.application
        for index in range(10):
            application.reconnect()
            self.redis("SET", f"other/redis/{index}", os.urandom(100))
            self.redis("MGET", f"other/redis/{index}", f"a/{index}")
            self.redis("EVAL", SCRIPT % (round_number % 8), "1", f"other/script/{index}", "value")
            self.requests += 1
            node = self.site.cluster.nodes[0]
            answer = Request(node, application.token, "PUT", f"/v1/kv/other/http/{index}", "value").answer()
            if answer.status // 100 != 2:
                raise RuntimeError(f"an HTTP PUT failed: {answer}")

    def drain_feeds(self) -> None:
        for name, feed in self.feeds.items():
            for _ in attempts():
                events = self.call("feed poll", lambda _client: feed.poll(0.2))
                self.call("feed ack", lambda _client: feed.ack())
                if feed.caught_up and not events:
                    break
            else:
                raise RuntimeError(f"feed {name} has not caught up after {PATIENCE_S:.0f} s")

    def count_live_keys(self) -> int:
        """Leaves out the keys that are about to expire."""
        keys = self.call("scan", lambda client: [entry.key for entry in client.scan("", keys_only=True)])
        return sum(not key.startswith(b"b/session/") for key in keys)

    def run_round(self, round_number: int) -> None:
        self.use_native_port(round_number)
        self.use_front_ends(round_number)
        for index in range(CLIENTS_PER_ROUND):
            self.visit(index)
        self.drain_feeds()

    def close(self) -> None:
        for feed in self.feeds.values():
            feed.close()
