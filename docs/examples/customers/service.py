"""The back end of a shop with customers in several countries.

usage: service.py sign-up EMAIL NAME HOME | login EMAIL | order EMAIL ITEM... | orders EMAIL | export EMAIL |
                  move EMAIL HOME | erase EMAIL

It is also a web application, without a login of its own: gunicorn --worker-class gevent service:app
A request is POST /COMMAND, with the arguments as a JSON array.
"""
import inspect
import json
import sys
import time
import uuid
from collections.abc import Callable
from typing import Any, Optional

import domicile

db = domicile.connect(wait=True, connect_timeout=60, timeout=60)


class Refused(Exception):
    """The request cannot be met."""


def find(email: str) -> tuple[str, str]:
    """Returns the customer and their home, from any country and without a WAN round trip."""
    found = db.alias_get(email.lower())
    if found is None:
        raise Refused(f"{email} has no account")
    return found.subject.decode(), found.home


def sign_up(email: str, name: str, home: str) -> None:
    customer = f"cust/{uuid.uuid4().hex}"  # A lookup reveals it in every country, so it says nothing.

    def create(txn: domicile.Transaction) -> None:
        txn.alias_set(email.lower(), customer)
        txn.put(f"{customer}/name", name)

    try:
        db.transaction(create, require_home=home)
    except domicile.ConflictError:
        raise Refused(f"{email} already has an account") from None


def login(email: str) -> str:
    return find(email)[1]  # A web server would redirect to that country's site.


def order(email: str, *items: str) -> None:
    customer, _ = find(email)
    for item in items:
        db.put(f"{customer}/order/{time.time_ns()}", item)


def orders(email: str) -> str:
    latest = db.scan(f"{find(email)[0]}/order/", reverse=True, limit=20)
    return "\n".join((entry.value or b"").decode() for entry in latest)


def export(email: str) -> str:
    customer, _ = find(email)
    keys = {entry.key.decode(): (entry.value or b"").decode() for entry in db.subject_export(customer)}
    return json.dumps({"emails": [alias.decode() for alias in db.alias_list(customer)], "keys": keys}, indent=1)


def move(email: str, home: str) -> str:
    customer, _ = find(email)
    db.subject_move(customer, home)
    return db.subject_receipt(customer, home)


def erase(email: str) -> str:
    customer, _ = find(email)
    db.subject_erase(customer)
    return db.subject_receipt(customer)


COMMANDS: dict[str, Callable[..., Optional[str]]] = {
    "sign-up": sign_up, "login": login, "order": order, "orders": orders, "export": export, "move": move,
    "erase": erase,
}


def run(name: str, arguments: object) -> str:
    if name not in COMMANDS or not isinstance(arguments, list) or not all(isinstance(word, str) for word in arguments):
        raise Refused(__doc__)
    try:
        inspect.signature(COMMANDS[name]).bind(*arguments)
    except TypeError:
        raise Refused(__doc__) from None
    return COMMANDS[name](*arguments) or ""


def app(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    try:
        arguments = json.loads(environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0)))
        status, text = "200 OK", run(environ["PATH_INFO"].lstrip("/"), arguments)
    except (Refused, ValueError) as refusal:
        status, text = "400 Bad Request", str(refusal)
    start_response(status, [("Content-Type", "text/plain; charset=utf-8")])
    return [text.encode()]


if __name__ == "__main__":
    try:
        if output := run("".join(sys.argv[1:2]), sys.argv[2:]):
            print(output)
    except Refused as error:
        sys.exit(str(error))
