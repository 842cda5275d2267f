"""The HTTP port in the place of a driver, for the checks that need only reads, puts, pages and transactions."""
import asyncio
import base64
import contextlib
import http.client
import json
import os
from typing import Any
from urllib.parse import quote, urlencode

from adapter import Client, Reply, encode
from cluster import PLACES, run
from driver import Driver
from expect import PATIENCE_S, equal

Json = dict[str, Any]
HEADERS = {"home": "Dom-Home", "require_home": "Dom-Require-Home", "read_for": "Dom-For", "written_for": "Dom-For"}
STATUSES = {(400, "DOM-K004"): "invalid", (400, "DOM-H002"): "invalid",
            (413, "DOM-K002"): "too_large", (409, "DOM-K003"): "conflict",
            (409, "DOM-K008"): "out_of_bounds", (409, "DOM-P005"): "policy_mismatch", (423, "DOM-K009"): "held",
            (403, "DOM-G001"): "access_denied", **{(403, f"DOM-R00{n}"): "residency_refused" for n in range(1, 6)}}


class Refusal(Exception):
    def __init__(self, status: int, error: Json) -> None:
        self.status = STATUSES.get((status, error["code"]), f"{status} {error['code']}")
        self.fields = {"maybe_applied": error["code"] == "DOM-Q002", "message": error["why"].encode(),
                       "key": error.get("key", "").encode(), "counter": error.get("value", "")}


def json_integer(number: int) -> int | str:
    return number if abs(number) < 2**53 else str(number)


def json_range(prefix: bytes, start: bytes, end: bytes, limit: int, reverse: bool, keys_only: bool) -> Json:
    fields = {"start": start.decode(), "end": end.decode(), "limit": limit, "reverse": reverse, "keys_only": keys_only}
    return {"prefix_b64": base64.b64encode(prefix).decode(), **{name: value for name, value in fields.items() if value}}


class HttpClient(Client):
    """Has a method for each operation, which runs on a thread and returns the fields of the reply."""

    def __init__(self, region: str, token: str) -> None:
        self.address = os.environ[f"DEMO_HTTP_{region.upper()}"].removeprefix("http://")
        self.token = token

    async def call(self, operation: str, **fields: object) -> Reply:
        request, status = f"http: {operation} {fields!r:.300}", "ok"
        try:
            reply = await asyncio.to_thread(getattr(self, f"run_{operation}"), **fields)
        except Refusal as refusal:
            status, reply = refusal.status, refusal.fields
        return Reply(request, status, {name: encode(value) for name, value in reply.items()})

    def request(self, method: str, path: str, body: bytes | None = None, **options: str) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE_S)
        headers = {HEADERS[name]: value for name, value in options.items()}
        headers |= {"Authorization": f"Bearer {self.token}", "Connection": "close"}
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        if response.status >= 400 and response.status != 404:
            raise Refusal(response.status, json.load(response))
        assert not response.getheader("Dom-Warning"), response.getheader("Dom-Warning")
        return response

    def post(self, path: str, document: Json, **options: str) -> Json:
        answer: Json = json.load(self.request("POST", path, json.dumps(document).encode(), **options))
        return answer

    def run_close(self) -> Json:
        return {}

    def run_get(self, key: bytes, **options: str) -> Json:
        response = self.request("GET", "/v1/kv/" + quote(key), **options)
        return {"value": "-" if response.status == 404 else response.read()}

    def run_put(self, key: bytes, value: bytes, **options: str) -> Json:
        return {"version": self.request("PUT", "/v1/kv/" + quote(key), value, **options).getheader("Dom-Version")}

    def page(self, route: str, prefix: bytes, page_size: int = 0, **parameters: object) -> Json:
        query = urlencode({name: "true" if value is True else value for name, value in parameters.items()})
        page: Json = json.load(self.request("GET", f"/v1/{route}/{quote(prefix)}?{query}"))
        return page

    def run_scan(self, **fields: Any) -> Json:
        return {"rows": [item["key"].encode() for item in self.page("keys", **fields)["items"]]}

    def run_subject_page(self, **fields: Any) -> Json:
        page = self.page("subject-list", **fields)
        return {"rows": [(item["subject"].encode(), item["home"]) for item in page["items"]],
                "cursor": page["cursor"] or ""}

    def run_transaction(self, steps: list[tuple[Any, ...]], **options: str) -> Json:
        """Like an application, it starts again once after a conflict."""
        try:
            return {"attempts": 1, "reads": self.attempt(steps, **options)}
        except Refusal as refusal:
            if refusal.status != "conflict":
                raise
        return {"attempts": 2, "reads": self.attempt([step for step in steps if step[0] != "interfere"], **options)}

    def attempt(self, steps: list[tuple[Any, ...]], **options: str) -> list[bytes]:
        writes: dict[str, list[object]] = {"put": [], "delete": [], "add": []}
        others: dict[str, list[object]] = {"expect": [], "expect_ranges": [], "delete_prefix": []}
        read_options = {name: value for name, value in options.items() if name == "read_for"}
        reads: list[bytes] = []
        deleted: list[str] = []
        for action, key, *rest in steps:
            if action == "scan":
                found = self.post("/v1/read", {"scan": json_range(key, *rest), "pending": writes}, **read_options)
                reads += [f"{item['key']}={item.get('value', '')}".encode() for item in found["items"]]
                others["expect_ranges"].append(found["condition"])
            elif action == "get":
                item, = self.post("/v1/read", {"keys": [key.decode()]}, **read_options)["items"]
                others["expect"].append({"key": item["key"], "version": item["version"]})
            elif action == "interfere":
                self.run_put(key, *rest)
            elif action == "delete_prefix":
                others[action].append(json_range(key, *rest))
                with contextlib.suppress(Refusal):  # The commit must refuse it too.
                    deleted += [item["key"] for item in self.post("/v1/read", {"scan": others[action][-1]})["items"]]
            elif action == "add":
                writes[action].append(dict(zip(("amount", "min", "max"), map(json_integer, rest)), key=key.decode()))
            elif action == "delete":
                writes[action].append(key.decode())
            else:
                writes["put"].append({"key": key.decode(), "value": rest[0].decode(), "keep_ttl": action == "keep"})
        if any((writes | others).values()):
            written = self.post("/v1/txn", writes | others, **options)["items"]
            own = [step[1].decode() for step in steps if step[0] in ("put", "keep", "delete", "add")]
            equal(sorted(item["key"] for item in written), sorted({*deleted, *own}))
            if others["delete_prefix"]:
                reads.append(b"%d" % len(deleted))
        return reads


class HttpPort(Driver):
    """`peer` does what these clients cannot, such as watching."""

    def __init__(self, peer: Driver) -> None:
        self.name = "http"
        self.peer = peer
        self.dub, self.fra, self.nyc = (HttpClient(region, os.environ["DEMO_HTTP_TOKEN"]) for region in PLACES)

    async def connect_as(self, principal: str) -> Client:
        token = await run("domctl", "access", "token", "add", principal, "--timeout", f"{PATIENCE_S}s")
        return HttpClient("dub", token.decode().strip())
