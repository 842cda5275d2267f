#!/usr/bin/env python3
"""For test_http_tls, what curl does not do to a port with TLS. usage: http_tls.py PORT"""
import socket
import ssl
import sys


def dial(patience_s):
    return socket.create_connection(("127.0.0.1", int(sys.argv[1])), patience_s)


def until_closed(connection, request):
    answer = b""
    try:
        connection.sendall(request)
        while more := connection.recv(65536):
            answer += more
    except ConnectionError:
        pass
    return answer


def handshake_record(data):
    return b"\x16\x03\x01" + len(data).to_bytes(2, "big") + data


hello_of_120_kb = handshake_record(b"\x01" + (120000).to_bytes(3, "big"))
stalled = dial(20)
stalled.sendall(hello_of_120_kb)

# Closed for its size, long before its time is over.
until_closed(dial(5), hello_of_120_kb + 3 * handshake_record(bytes(16000)))

# More requests at once than are read ahead: all are answered, and TLS ends in good order.
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
head = b"GET /livez HTTP/1.1\r\nHost: h\r\nFill: " + 400 * b"x" + b"\r\n"
eager = context.wrap_socket(dial(10), suppress_ragged_eofs=False)
answers = until_closed(eager, 199 * (head + b"\r\n") + head + b"Connection: close\r\n\r\n")
assert answers.count(b"HTTP/1.1 200 ") == 200

until_closed(stalled, b"")
