"""A collector of traces as OpenTelemetry's: takes POST /v1/traces and adds each body as one line to a file.
usage: collector.py FILE [PEM TOKEN STATUS...]    its port is the first line that it prints

With PEM (certificate and key) it speaks TLS and requires the bearer token. The first requests get the given statuses:
429 comes with Retry-After, and a retry that comes too early gets 400; "partial" is a 200 that rejects one span."""
import http.server
import json
import ssl
import sys
import threading
import time

WRITING = threading.Lock()
SECURE = len(sys.argv) > 2
STATUSES = sys.argv[4:]
RETRY_AFTER_S = 3


class Collector(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    not_before = 0.0

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        good = self.path == "/v1/traces" and self.headers["Content-Type"] == "application/json"
        if not good or time.monotonic() < Collector.not_before:
            self.reply(400)
        elif SECURE and self.headers["Authorization"] != f"Bearer {sys.argv[3]}":
            self.reply(401, {"message": f"bad credentials: {self.headers['Authorization']}"})
        elif not STATUSES:
            with WRITING, open(sys.argv[1], "a", encoding="utf-8") as file:
                print(json.dumps(json.loads(body)), file=file)
            self.reply(200)
        elif (status := STATUSES.pop(0)) == "partial":
            self.reply(200, {"partialSuccess": {"rejectedSpans": "1"}})
        else:
            self.reply(int(status))

    def reply(self, status, message=None):
        body = json.dumps(message or {}).encode()
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", str(RETRY_AFTER_S))
            Collector.not_before = time.monotonic() + RETRY_AFTER_S
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Collector)  # each node keeps its connection
if SECURE:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(sys.argv[2])
    server.socket = context.wrap_socket(server.socket, server_side=True)
print(server.server_port, flush=True)
server.serve_forever()
