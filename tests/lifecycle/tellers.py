"""The requests of bank.py on the native, Redis and HTTP ports. Each is tried once, and answers or raises `Refused`."""
import json
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, TypeVar

import domicile

from application import Application, Connection, Refusal
from expectations import COMMAND_S, REQUEST_S
from processes import Node
from web import Answer, Request

Result = TypeVar("Result")
# A client cannot connect until its cluster is formed, and must not hold up the step meanwhile.
CONNECT_S = REQUEST_S / 5


class Refused(Exception):
    def __init__(self, text: str, maybe_applied: bool = False) -> None:
        super().__init__(text)
        self.maybe_applied = maybe_applied


def number(value: bytes | str | None) -> int | None:
    return None if value is None else int(value)


class Teller(ABC):
    """A client in one region. `home` is for a subject that seems not to exist, as in any application's writes."""
    port: str

    def __init__(self, application: Application, region: str, home: str | None) -> None:
        self.application, self.region, self.home = application, region, home

    def node(self) -> Node:
        for node in self.application.cluster.answering:
            if node.region == self.region:
                return node
        raise Refused(f"no node runs in {self.region}")

    def close(self) -> None:
        pass

    @abstractmethod
    def add(self, key: str, amount: int) -> int:
        """Returns the sum."""

    def pay(self, key: str, amount: int) -> None:
        """Adds without learning the sum."""
        self.add(key, amount)

    @abstractmethod
    def read(self, key: str) -> int | None: ...

    @abstractmethod
    def update(self, key: str, amount: int) -> int | None:
        """Reads, and writes the sum unless the key has changed. Returns what it read."""

    @abstractmethod
    def create(self, key: str) -> bool:
        """Writes 0 if the key is absent, and returns whether it was."""

    @abstractmethod
    def is_listed(self, key: str) -> bool:
        """By a scan, or a read of several keys."""

    @abstractmethod
    def delete(self, key: str) -> None: ...

    @abstractmethod
    def home_of(self, subject: str, alias: str) -> str | None: ...


class Drivers:
    """One client for each region, which the tellers share. It stays with the cluster that it first saw."""

    def __init__(self, application: Application) -> None:
        self.native = application.native
        self.clients: dict[str, domicile.Client] = {}
        self.lock = threading.Lock()

    def client_in(self, region: str) -> domicile.Client:
        if region not in self.clients:
            client = self.native.connect(region, CONNECT_S)
            with self.lock:
                if self.clients.setdefault(region, client) is not client:
                    client.close()
        return self.clients[region]

    def close(self) -> None:
        while self.clients:
            self.clients.popitem()[1].close()


class NativeTeller(Teller):
    port = "native"

    def __init__(self, application: Application, region: str, home: str | None, drivers: Drivers,
                 has_level_5: bool) -> None:
        super().__init__(application, region, home)
        self.drivers, self.has_level_5 = drivers, has_level_5

    def call(self, operation: Callable[[domicile.Client], Result]) -> Result:
        try:
            return operation(self.drivers.client_in(self.region))
        except domicile.Error as error:
            raise Refused(repr(error), error.maybe_applied) from error

    def add(self, key: str, amount: int) -> int:
        return self.call(lambda client: client.add(key, amount, home=self.home, timeout=REQUEST_S))

    def pay(self, key: str, amount: int) -> None:
        if not self.has_level_5:
            return super().pay(key, amount)

        def change(transaction: domicile.Transaction) -> None:
            if self.home:
                transaction.scan(key, keys_only=True)
            transaction.add(key, amount)

        self.call(lambda client: client.transaction(change, home=self.home, timeout=REQUEST_S))

    def read(self, key: str) -> int | None:
        return number(self.call(lambda client: client.get(key, timeout=REQUEST_S)))

    def update(self, key: str, amount: int) -> int | None:
        def change(transaction: domicile.Transaction) -> int | None:
            before = number(transaction.get(key))
            transaction.put(key, str((before or 0) + amount))
            return before

        return self.call(lambda client: client.transaction(change, home=self.home, timeout=REQUEST_S))

    def create(self, key: str) -> bool:
        def attempt(client: domicile.Client) -> bool:
            try:
                client.compare_and_set(key, 0, "0", home=self.home, timeout=REQUEST_S)
            except domicile.ConflictError:
                return False
            return True

        return self.call(attempt)

    def is_listed(self, key: str) -> bool:
        return bool(self.call(lambda client: list(client.scan(key, timeout=REQUEST_S))))

    def delete(self, key: str) -> None:
        self.call(lambda client: client.delete(key, timeout=REQUEST_S))

    def home_of(self, subject: str, alias: str) -> str | None:
        found = self.call(lambda client: client.alias_get(alias, timeout=REQUEST_S))
        return found.home if found else None


class RedisTeller(Teller):
    port = "Redis"
    connection: Connection | None = None

    def close(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None

    def call(self, *words: str) -> Any:
        """Reconnects after any error, since a restore brings back the users."""
        try:
            self.connection = self.connection or self.application.connect(self.node(), COMMAND_S)
        except OSError as error:
            raise Refused(repr(error)) from error
        try:
            reply = self.connection.call(*words)
        except OSError as error:
            reply = Refusal(f"UNCERTAIN {error!r}")
        for part in reply if isinstance(reply, list) else [reply]:
            if isinstance(part, Refusal):
                self.close()
                raise Refused(part, part.startswith("UNCERTAIN"))
        return reply

    def add(self, key: str, amount: int) -> int:
        return int(self.call("INCRBY", key, str(amount)))

    def read(self, key: str) -> int | None:
        return number(self.call("GET", key))

    def update(self, key: str, amount: int) -> int | None:
        self.call("WATCH", key)
        before = self.read(key)
        self.call("MULTI")
        self.call("SET", key, str((before or 0) + amount))
        if not self.call("EXEC"):
            raise Refused("the key has changed")
        return before

    def create(self, key: str) -> bool:
        return bool(self.call("SETNX", key, "0"))

    def is_listed(self, key: str) -> bool:
        return self.call("MGET", key, key + "-other")[0] is not None

    def delete(self, key: str) -> None:
        self.call("DEL", key)

    def home_of(self, subject: str, alias: str) -> str | None:
        reply = self.call("DOM.HOME", subject)
        fields = dict(zip(reply[::2], reply[1::2]))
        if fields[b"state"] == b"unknown":
            raise Refused("the home is unknown")
        return fields[b"home"].decode() if fields[b"home"] else None


class HttpTeller(Teller):
    port = "HTTP"

    def call(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None,
             answers: tuple[int, ...] = ()) -> Answer:
        home = {"Dom-Home": self.home} if self.home and method in ("PUT", "POST") and path != "/v1/read" else {}
        request = Request(self.node(), self.application.token, method, path, body, home | (headers or {}))
        answer = request.answer()
        if answer.status not in (200, 204, *answers):
            was_sent = not isinstance(request.error, ConnectionRefusedError)
            raise Refused(str(answer), was_sent and (answer.status == 0 or "DOM-Q002" in answer.text))
        return answer

    def add(self, key: str, amount: int) -> int:
        return int(self.call("POST", f"/v1/add/{key}?amount={amount}").text)

    def read(self, key: str) -> int | None:
        answer = self.call("GET", f"/v1/kv/{key}", answers=(404,))
        return None if answer.status == 404 else int(answer.text)

    def update(self, key: str, amount: int) -> int | None:
        answer = self.call("GET", f"/v1/kv/{key}", answers=(404,))
        if answer.status == 404:
            return None
        self.call("PUT", f"/v1/kv/{key}", str(int(answer.text) + amount), {"If-Match": answer.etag})
        return int(answer.text)

    def create(self, key: str) -> bool:
        return self.call("PUT", f"/v1/kv/{key}", "0", {"If-None-Match": "*"}, answers=(412,)).status != 412

    def is_listed(self, key: str) -> bool:
        answer = self.call("POST", "/v1/read", json.dumps({"keys": [key]}))
        return json.loads(answer.text)["items"][0].get("value") is not None

    def delete(self, key: str) -> None:
        self.call("DELETE", f"/v1/kv/{key}", answers=(404,))

    def home_of(self, subject: str, alias: str) -> str | None:
        answer = self.call("GET", f"/v1/aliases/{alias}", answers=(404,))
        return None if answer.status == 404 else str(json.loads(answer.text)["items"][0]["home"])
