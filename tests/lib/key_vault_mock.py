"""As much of Azure's login service and of Key Vault as the real `az` needs, on 127.0.0.1:443. It has one RSA key.

usage: key_vault_mock.py PEM      the server's certificate and private key

Each version of the key is enabled separately, and a request without a version acts on the newest. A disabled version
can still be read, so that `az` can encrypt with it locally.
PUT /faults with {OPERATION: [STATUS, CODE, MESSAGE, INNER_CODE]} makes those operations fail until the next PUT.
"""
import base64
import http.server
import json
import secrets
import ssl
import sys
import urllib.parse

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

URL = "https://127.0.0.1"
TOKEN = secrets.token_hex(16)
OAEP = padding.OAEP(padding.MGF1(hashes.SHA256()), hashes.SHA256(), None)
Reply = tuple[int, dict]
versions: dict[str, rsa.RSAPrivateKey] = {}  # Oldest first.
disabled: set[str] = set()
faults: dict[str, list] = {}


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def error(status: int, code: str, message: str, inner: str = "") -> Reply:
    return status, {"error": {"code": code, "message": message, **({"innererror": {"code": inner}} if inner else {})}}


def rotate() -> str:
    version = secrets.token_hex(16)
    versions[version] = rsa.generate_private_key(65537, 2048)
    return version


def use_key(method: str, path: list[str], body: dict) -> Reply:
    operation = path.pop() if method == "POST" else {"GET": "get", "PATCH": "update"}[method]
    if operation in faults:
        return error(*faults[operation])
    version = rotate() if operation == "rotate" else path[0] if path else list(versions)[-1]
    kid, key = f"{URL}/keys/k/{version}", versions[version]
    if operation in ("encrypt", "decrypt"):
        if version in disabled:
            return error(403, "Forbidden", f"Operation {operation} is not allowed on a disabled key.", "KeyDisabled")
        assert body["alg"] == "RSA-OAEP-256"
        transform = key.decrypt if operation == "decrypt" else key.public_key().encrypt
        return 200, {"kid": kid, "value": encode(transform(base64.urlsafe_b64decode(body["value"] + "=="), OAEP))}
    if operation == "update":
        (disabled.discard if body["attributes"]["enabled"] else disabled.add)(version)
    modulus = key.public_key().public_numbers().n.to_bytes(256, "big")
    public = {"kid": kid, "kty": "RSA", "key_ops": ["encrypt", "decrypt"], "n": encode(modulus), "e": "AQAB"}
    return 200, {"key": public, "attributes": {"enabled": version not in disabled}}


def answer(method: str, path: list[str], authorization: str, body: bytes) -> Reply:
    global faults
    if path == ["faults"]:
        faults = json.loads(body)
        return 200, {}
    if path[-1] == "openid-configuration":
        base = f"{URL}/{path[0]}"
        return 200, {"issuer": f"{base}/v2.0", "authorization_endpoint": f"{base}/authorize",
                     "token_endpoint": f"{base}/token"}
    if path[-1] == "token":
        return 200, {"token_type": "Bearer", "access_token": TOKEN, "expires_in": 3600}
    if authorization != f"Bearer {TOKEN}":
        return error(401, "Unauthorized", "Request is missing a Bearer or PoP token.")
    if path == ["subscriptions"]:
        return 200, {"value": []}
    if path[:2] != ["keys", "k"]:
        return error(404, "KeyNotFound", f"A key with (name/id) {path[1]} was not found in this key vault.")
    return use_key(method, path[2:], json.loads(body or "{}"))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path = [part for part in urllib.parse.urlsplit(self.path).path.split("/") if part]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, reply = answer(self.command, path, self.headers.get("Authorization", ""), body)
        text = json.dumps(reply).encode()
        self.send_response(status)
        if status == 401:
            self.send_header("WWW-Authenticate", f'Bearer authorization="{URL}/tenant", resource="{URL}"')
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_PUT = do_PATCH = do_GET


rotate()
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])
server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
