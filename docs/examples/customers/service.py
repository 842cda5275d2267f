"""The back end of a shop with customers in several countries.

usage: service.py sign-up EMAIL NAME HOME | login EMAIL | order EMAIL ITEM... | orders EMAIL | export EMAIL |
                  move EMAIL HOME | erase EMAIL
"""
import json
import sys
import time
import uuid
from collections.abc import Callable

import domicile

db = domicile.connect(wait=True, connect_timeout=60, timeout=60)


def find(email: str) -> tuple[str, str]:
    """Returns the customer and their home, from any country and without a WAN round trip."""
    found = db.alias_get(email.lower())
    if found is None:
        sys.exit(f"{email} has no account")
    return found.subject.decode(), found.home


def sign_up(email: str, name: str, home: str) -> None:
    customer = f"cust/{uuid.uuid4().hex}"  # A lookup reveals it in every country, so it says nothing.

    def create(txn: domicile.Transaction) -> None:
        txn.alias_set(email.lower(), customer)
        txn.put(f"{customer}/name", name)

    try:
        db.transaction(create, home=home)
    except domicile.ConflictError:
        sys.exit(f"{email} already has an account")


def login(email: str) -> None:
    print(find(email)[1])  # A web server would redirect to that country's site.


def order(email: str, *items: str) -> None:
    customer, _ = find(email)
    for item in items:
        db.put(f"{customer}/order/{time.time_ns()}", item)


def orders(email: str) -> None:
    for entry in db.scan(f"{find(email)[0]}/order/", reverse=True, limit=20):
        print((entry.value or b"").decode())


def export(email: str) -> None:
    customer, _ = find(email)
    keys = {entry.key.decode(): (entry.value or b"").decode() for entry in db.subject_export(customer)}
    print(json.dumps({"emails": [alias.decode() for alias in db.alias_list(customer)], "keys": keys}, indent=1))


def move(email: str, home: str) -> None:
    customer, _ = find(email)
    db.subject_move(customer, home)
    print(db.subject_receipt(customer, home))


def erase(email: str) -> None:
    customer, _ = find(email)
    db.subject_erase(customer)
    print(db.subject_receipt(customer))


COMMANDS: dict[str, Callable[..., None]] = {
    "sign-up": sign_up, "login": login, "order": order, "orders": orders, "export": export, "move": move,
    "erase": erase,
}
if len(sys.argv) < 3 or sys.argv[1] not in COMMANDS:
    sys.exit(__doc__)
COMMANDS[sys.argv[1]](*sys.argv[2:])
