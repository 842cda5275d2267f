"""Framing and conditional requests; run by test_http_semantics."""
import http.client
import json
import os
import socket
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from email.utils import parsedate_to_datetime
from urllib.parse import quote, urlsplit

URL = urlsplit(os.environ["DEMO_HTTP"])
AUTH = "Bearer " + os.environ["DEMO_HTTP_TOKEN"]
CHUNKED = "Transfer-Encoding: chunked"


def connect():
    return socket.create_connection((URL.hostname, URL.port), 30)


def exchange(text):
    """Returns all that the server sends until it closes the connection."""
    with connect() as peer, peer.makefile("rb") as reader:
        peer.sendall(text.encode())
        return reader.read().decode()


def next_event(stream: http.client.HTTPResponse) -> dict[str, str]:
    """Returns the fields of the next server-sent event, skipping comments."""
    event: dict[str, str] = {}
    while (line := stream.readline().decode()) != "\n" or "event" not in event:
        assert line, "the stream has ended"
        name, _, value = line.rstrip("\n").partition(": ")
        event[name] = value
    return event


class Semantics(unittest.TestCase):
    def setUp(self):
        self.path = "/v1/kv/" + self.id()

    def send(self, method, *fields, body=b""):
        with closing(http.client.HTTPConnection(URL.netloc, timeout=30)) as c:
            c.putrequest(method, self.path)
            c.putheader("Authorization", AUTH)
            c.putheader("Content-Length", len(body))
            for field in fields:
                c.putheader(*field.split(": ", 1))
            c.endheaders(body)
            response = c.getresponse()
            response.body = response.read()
            return response

    def head(self, *fields, auth=AUTH, version="1.1"):
        return "\r\n".join([f"PUT {self.path} HTTP/{version}", "Host: a",
                            "Authorization: " + auth, *fields, "\r\n"])

    def watch(self, fields: dict[str, str]) -> http.client.HTTPResponse:
        c = http.client.HTTPConnection(URL.netloc, timeout=30)
        c.request("GET", self.path.replace("/kv/", "/changes/"),
                  headers={"Authorization": AUTH, **fields})
        response = c.getresponse()
        self.addCleanup(response.close)
        self.assertEqual(response.status, 200)
        return response

    def test_ignored_input_is_named(self) -> None:
        key = self.path
        for method, path, fields, ignored in [
            ("PUT", key + "?ttl=1s", [], "?ttl"),
            ("PUT", key, ["Content-Encoding: gzip"], "Content-Encoding"),
            ("PUT", key, ["Dom-TTL: 1", "dom-read: x"], "Dom-TTL, dom-read"),
            ("PUT", key + "?", ["Content-Encoding: Identity"], None),
            ("GET", key, ["Dom-Read: strong", 'If-None-Match: "1"'], None),
            ("POST", "/v1/txn", ["If-Match: *", "Dom-Home: a"], "If-Match"),
            ("GET", "/v1/explain?key=a&op=get&from=lan-a&key=b", [], "?key"),
            ("GET", "/readyz?verbose&policy=a&exclude=a&exclude=b", [], None),
            ("GET", "/v1/subjects/a?home&move&wait&receipt", [], None),
            ("POST", "/v1/feeds/absent/read?wait=1s&generation=0", [], None),
            ("GET", "/v1/keys/a?home=a&index", [], None),
            ("PUT", key, ["Dom-Require-Home: a"], None),
        ]:
            self.path = path
            warning = self.send(method, *fields).headers["Dom-Warning"]
            self.assertEqual(warning, ignored and "ignored: " + ignored, path)

    def test_the_longest_key_fits_when_encoded(self) -> None:
        key = quote("\u00e9" * 2048)
        self.path = "/v1/kv/" + key
        start = next_event(self.watch({}))["id"]
        self.assertEqual(self.send("PUT", body=b"v").status, 204)
        self.assertEqual(self.send("GET", "Cookie: " + "c" * 8000).body, b"v")
        resumed = self.watch({"Last-Event-ID": start})
        self.assertEqual(next_event(resumed)["event"], "put")
        self.path = "/v1/explain?key=" + key
        self.assertEqual(self.send("GET").status, 200)

    def test_event_values_are_unambiguous(self) -> None:
        stream = self.watch({})
        self.assertEqual(next_event(stream)["event"], "gap")
        for value, shown, escaped in [
            (b"x\n\ty", "x\n\ty", None), (rb"x\x0ay", r"x\x0ay", None),
            (b"\xff", r"\xff", True), (rb"\xff", r"\xff", None),
            (b"\0\\", r"\x00\\", True), (b"", "", None),
        ]:
            self.send("PUT", body=value)
            data = json.loads(next_event(stream)["data"])
            self.assertEqual(data["value"], shown)
            self.assertEqual(data.get("value_escaped"), escaped)

    def test_a_resumed_stream_starts_before_the_first_change(self) -> None:
        start = next_event(self.watch({}))["id"]
        began = time.monotonic()
        stream = self.watch({"Last-Event-ID": start})
        self.assertLess(time.monotonic() - began, 9)  # A poll lasts 10 s.
        self.send("PUT", body=b"v")
        self.assertEqual(next_event(stream)["event"], "put")

    def test_content_range_leaves_the_value(self):
        self.send("PUT", body=b"whole")
        response = self.send("PUT", "Content-Range: bytes 0-0/5", body=b"W")
        self.assertEqual(response.status, 400)
        self.assertEqual(self.send("GET").body, b"whole")

    def test_date_and_etag(self):
        date = parsedate_to_datetime(self.send("GET").headers["Date"])
        self.assertAlmostEqual(date.timestamp(), time.time(), delta=60)
        put = self.send("PUT", body=b"abc").headers
        self.assertEqual(put["ETag"], f'"{put["Dom-Version"]}"')
        head = self.send("HEAD").headers
        self.assertEqual(head["ETag"], put["ETag"])
        self.assertEqual(head["Content-Length"], "3")
        cached = self.send("GET", "If-None-Match: " + put["ETag"])
        self.assertEqual(cached.headers["ETag"], put["ETag"])
        self.assertNotIn("ETag", self.send("DELETE").headers)

    def test_preconditions_on_an_existing_key(self):
        for fields, read, write in [
            ('If-Match: *', 200, 204),
            ('If-Match: "@"', 200, 204),
            ('If-Match: @', 200, 204),
            ('If-Match: "1", "a,b" ,, "@"', 200, 204),
            ('If-Match: "1"|If-Match: "@"', 200, 204),
            ('If-Match: W/"@"', 412, 412),
            ('If-Match: "0", "x,@"', 412, 412),
            ('If-Match: "@', 412, 400),
            ('If-Match: ', 412, 400),
            ('If-None-Match: *', 304, 412),
            ('If-None-Match: "1", W/"@"', 304, 412),
            ('If-None-Match: "1"', 200, 204),
            ('If-None-Match: junk', 200, 400),
            ('If-Match: "@"|If-None-Match: "@"', 304, 412),
            ('If-Match: "1"|If-None-Match: "@"', 412, 412),
        ]:
            for method, body in ("PUT", b"new"), ("DELETE", b""):
                with self.subTest(fields=fields, method=method):
                    old = self.send("PUT", body=b"old").headers["Dom-Version"]
                    lines = fields.replace("@", old).split("|")
                    self.assertEqual(self.send("GET", *lines).status, read)
                    self.assertEqual(self.send("HEAD", *lines).status, read)
                    response = self.send(method, *lines, body=body)
                    self.assertEqual(response.status, write)
                    after = self.send("GET")
                    value = b"" if after.status == 404 else after.body
                    self.assertEqual(value, body if write == 204 else b"old")

    def test_preconditions_on_a_missing_key(self):
        for method, field, status in [
            ("PUT", "If-Match: *", 412),
            ("PUT", 'If-Match: "0"', 412),
            ("GET", "If-Match: *", 404),
            ("DELETE", "If-Match: *", 412),
            ("DELETE", "If-None-Match: *", 404),
            ("PUT", "If-None-Match: *", 204),
        ]:
            self.assertEqual(self.send(method, field).status, status, field)

    def test_concurrent_conditional_writes(self):
        def race(field):
            with ThreadPoolExecutor(8) as pool:
                responses = pool.map(self.send, ["PUT"] * 8, [field] * 8)
                return sorted(response.status for response in responses)

        etag = self.send("PUT").headers["ETag"]
        self.assertEqual(race(f'If-Match: "1", {etag}'), [204] + [412] * 7)
        self.assertEqual(race("If-Match: *"), [204] * 8)

    def test_bad_chunks_store_nothing_and_close(self):
        for body, status in [
            ("\r\n", 400), ("-1\r\n", 400), ("0x1\r\n", 400), ("1 1\r\n", 400),
            ("1\na\r\n", 400), ("1;a\nb\r\n", 400), ("1\r\nab\r\n", 400),
            ("1\r\na\rb", 400), ("0\r\nGET / HTTP/1.1\r\n", 400),
            ("1" + "0" * 16, 413), ("1\r\na\r\n140000000\r\n", 413),
            ("1;" + "x" * 9000, 431), ("0" * 9000, 431),
            ("0\r\n" + "A: b\r\n" * 2000, 431),
        ]:
            reply = exchange(self.head(CHUNKED) + body)
            self.assertEqual(reply[9:12], str(status), body[:20])
            self.assertIn("DOM-K002" if status == 413 else "DOM-H002", reply)
        self.assertEqual(self.send("GET").status, 404)

    def test_expect_continue(self):
        expect = "Expect: 100-continue"
        with connect() as peer, peer.makefile("rb") as reader:
            head = self.head(CHUNKED, expect, auth="b" + AUTH[1:])
            peer.sendall(head.encode())
            self.assertEqual(reader.read(25), b"HTTP/1.1 100 Continue\r\n\r\n")
            peer.sendall(b"0\r\n\r\n")
            self.assertEqual(reader.read(12), b"HTTP/1.1 204")
        denied = exchange(self.head(CHUNKED, expect, auth="none"))
        self.assertEqual(denied[9:12], "401")
        old = self.head("Content-Length: 1", expect, version="1.0")
        self.assertEqual(exchange(old + "a")[9:12], "204")

    def test_head(self):
        head = "HEAD {} HTTP/1.1\r\nHost: a\r\nAuthorization: {}\r\n\r\n"
        for stream in "/v1/watch", "/v1/changes/x":
            reply = exchange(head.format(stream, AUTH))
            self.assertRegex(reply, r"(?s)\AHTTP/1.1 200.*close\r\n\r\n\Z")
        reply = exchange(head.format("/livez", AUTH) + "junk\r\n\r\n")
        self.assertIn("DOM-H002", reply)


unittest.main()
