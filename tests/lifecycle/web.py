"""Requests to a node's HTTP port. Sending and reading are separate, so that one thread can keep many waiting."""
import http.client
from dataclasses import dataclass

from expectations import COMMAND_S
from processes import HTTP_PORT, Node


@dataclass(frozen=True)
class Answer:
    # 0 if the connection failed.
    status: int
    text: str
    etag: str = ""

    def __str__(self) -> str:
        return f"{self.status} {self.text.strip()[:600]}"


class Request:
    def __init__(self, node: Node, token: str, method: str, path: str, body: str | None = None,
                 headers: dict[str, str] | None = None) -> None:
        self.connection = http.client.HTTPConnection(node.host, HTTP_PORT, timeout=COMMAND_S)
        self.error: OSError | None = None
        try:
            self.connection.request(method, path, body, {"Authorization": f"Bearer {token}"} | (headers or {}))
        except OSError as error:
            self.error = error

    def answer(self) -> Answer:
        try:
            if self.error:
                raise self.error
            response = self.connection.getresponse()
            return Answer(response.status, response.read().decode(errors="replace"), response.getheader("ETag", ""))
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, repr(error))
        finally:
            self.close()

    def close(self) -> None:
        self.connection.close()
