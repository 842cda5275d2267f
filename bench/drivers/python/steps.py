"""Takes the steps of bench/bench-round-trips through the Python driver. See bench/README.md."""
from __future__ import annotations

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

import domicile

Found = TypeVar("Found")


def present(value: Found | None) -> Found:
    if value is None:
        sys.exit("bench: a key or alias is absent")
    return value


def timed(action: Callable[[], object]) -> float:
    start = time.perf_counter()
    action()
    return (time.perf_counter() - start) * 1000


def pay(db: domicile.Client, count: int, shop: str, payers: list[str]) -> list[float]:
    def pay_from(payer: str) -> list[float]:
        def payment(txn: domicile.Transaction) -> None:
            txn.add(payer, -1, min=0)
            txn.add(shop, 1)
        return [timed(lambda: db.transaction(payment)) for _ in range(count)]

    with ThreadPoolExecutor(len(payers)) as pool:
        return [latency for latencies in pool.map(pay_from, payers) for latency in latencies]


def take_step(db: domicile.Client, name: str, words: list[str]) -> None:
    def transfer(txn: domicile.Transaction) -> None:
        for key, value, amount in zip(words, txn.get_many(words), (-1, 1)):
            txn.put(key, str(int(present(value)) + amount))

    def sign_up(txn: domicile.Transaction) -> None:
        txn.put(words[1] + "/name", "x")
        txn.alias_set(words[0], words[1])

    steps: dict[str, Callable[[], object]] = {
        "get": lambda: present(db.get(words[0])),
        "put": lambda: db.put(words[0], "x"),
        "transfer": lambda: db.transaction(transfer),
        "read": lambda: [present(value) for value in db.transaction(lambda txn: txn.get_many(words))],
        "signup": lambda: db.transaction(sign_up, require_home=words[2]),
        "login": lambda: present(db.get(present(db.alias_get(words[0]))[0] + b"/name")),
    }
    steps[name]()


def take_steps(region: str) -> None:
    db = domicile.connect(region=region)
    for line in sys.stdin:
        name, *words = line.split()
        start = time.perf_counter()
        latencies = []
        if name == "connect":
            db.close()
            db = domicile.connect(region=region)
        elif name == "pay":
            latencies = pay(db, int(words[0]), words[1], words[2:])
        else:
            take_step(db, name, words)
        print(*latencies or [(time.perf_counter() - start) * 1000], flush=True)
    db.close()
