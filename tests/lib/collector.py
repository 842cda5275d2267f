"""A collector of traces as OpenTelemetry's: takes POST /v1/traces and adds each body as one line to a file.
usage: collector.py FILE    its port is the first line that it prints"""
import http.server
import json
import sys
import threading

WRITING = threading.Lock()


class Collector(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        good = self.path == "/v1/traces" and self.headers["Content-Type"] == "application/json"
        if good:
            with WRITING, open(sys.argv[1], "a", encoding="utf-8") as file:
                print(json.dumps(json.loads(body)), file=file)
        self.send_response(200 if good else 400)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Collector)  # each node keeps its connection
print(server.server_port, flush=True)
server.serve_forever()
