"""An S3 server on loopback for tests and benchmarks. It has one bucket, under any name, in memory.

    with S3Mock(versioning=True) as s3:
        run(["domctl", "backup", "target", "add", "s3", s3.url("prefix"), ...], env={**os.environ, **s3.environment()})
        s3.delay_s = 0.03

It checks signatures and checksums, pages its listings, and implements batch deletes, multipart uploads, versioning and
Object Lock. The attributes of S3Mock inject faults and count requests; any thread may set them at any time.
"""
import base64
import bisect
import collections
import dataclasses
import hashlib
import hmac
import http.server
import itertools
import random
import re
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from xml.etree import ElementTree
from xml.sax.saxutils import escape

ACCESS_KEY, SECRET_KEY = "mock", "mock/secret+key"
BATCH_MAX = 1000


@dataclasses.dataclass
class Version:
    id: str
    data: bytes | None  # None for a delete marker.
    modified: float  # Unix time, as is retain_until.
    retain_until: float = 0
    legal_hold: bool = False


@dataclasses.dataclass
class Request:
    operation: str  # Amazon's name, such as "ListObjectsV2".
    key: str
    query: dict[str, str]
    headers: dict[str, str]  # The names are in lower case.
    body: bytes


@dataclasses.dataclass
class Reply:
    status: int = 200
    body: bytes = b""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


class Refusal(Exception):
    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status, self.code, self.message = status, code, message


def fields(**values: object) -> str:
    """XML elements for the values that are not None."""
    texts = {name: str(value).lower() if isinstance(value, bool) else escape(str(value))
             for name, value in values.items() if value is not None}
    return "".join(f"<{name}>{text}</{name}>" for name, text in texts.items())


def document(root: str, content: str, status: int = 200) -> Reply:
    return Reply(status, f'<?xml version="1.0" encoding="UTF-8"?>\n<{root}>{content}</{root}>'.encode())


def timestamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{int(seconds % 1 * 1000):03}Z"


def operation_of(method: str, key: str, query: dict[str, str]) -> str:
    if key:
        names = {("GET", "retention"): "GetObjectRetention", ("GET", "legal-hold"): "GetObjectLegalHold",
                 ("POST", "uploads"): "CreateMultipartUpload", ("PUT", "uploadId"): "UploadPart",
                 ("POST", "uploadId"): "CompleteMultipartUpload", ("DELETE", "uploadId"): "AbortMultipartUpload",
                 ("GET", ""): "GetObject", ("PUT", ""): "PutObject", ("DELETE", ""): "DeleteObject"}
    else:
        names = {("GET", "list-type"): "ListObjectsV2", ("GET", "versions"): "ListObjectVersions",
                 ("GET", "uploads"): "ListMultipartUploads", ("GET", "versioning"): "GetBucketVersioning",
                 ("GET", "object-lock"): "GetObjectLockConfiguration", ("POST", "delete"): "DeleteObjects"}
    return next((name for (verb, word), name in names.items() if verb == method and (not word or word in query)),
                "Unknown")


class Bucket:
    """The objects and the operations on them. Whoever uses it while it is served holds `lock`."""

    def __init__(self, versioning: bool = False, retention_s: float = 0) -> None:
        self.lock = threading.RLock()
        self.versioning = "Enabled" if versioning or retention_s else ""  # Or "Suspended".
        self.object_lock = retention_s > 0
        self.retention_s = retention_s  # Object Lock's default retention.
        self.page_size = 1000
        self.denied: set[str] = set()  # Operations, and "DeleteObjectVersion", that get AccessDenied.
        self.versions: dict[str, list[Version]] = {}  # Oldest first. Change it only through put() and delete().
        self.freed_bytes = 0  # By deletions.
        self._keys: list[str] = []  # Sorted.
        self._uploads: dict[str, tuple[str, float, dict[int, bytes]]] = {}
        self._ids = itertools.count(1)

    def put(self, key: str, data: bytes | None) -> Version:
        with self.lock:
            now = time.time()
            version = Version(f"v+{next(self._ids)}/x" if self.versioning == "Enabled" else "null", data, now,
                              now + self.retention_s if self.retention_s and data is not None else 0)
            if key not in self.versions:
                bisect.insort(self._keys, key)
            self.versions[key] = [old for old in self.versions.get(key, []) if old.id != version.id] + [version]
            return version

    def delete(self, key: str, version_id: str | None = None) -> Version | None:
        """Returns the delete marker if it added one."""
        with self.lock:
            self.authorize("DeleteObject" if version_id is None else "DeleteObjectVersion")
            if version_id is None and self.versioning:
                return self.put(key, None)
            versions = self.versions.get(key, [])
            for version in [version for version in versions if version.id == (version_id or "null")]:
                if version.legal_hold or version.retain_until > time.time():
                    raise Refusal(403, "AccessDenied", "Access Denied because object protected by object lock.")
                versions.remove(version)
                self.freed_bytes += len(version.data or b"")
                if not versions:
                    del self.versions[key], self._keys[bisect.bisect_left(self._keys, key)]
            return None

    def objects(self, prefix: str = "") -> dict[str, bytes]:
        """The objects that a listing shows."""
        with self.lock:
            return {key: data for key in self._keys_from(prefix, "")
                    if (data := self.versions[key][-1].data) is not None}

    def old_versions(self, prefix: str = "") -> list[tuple[str, Version]]:
        """Everything else: replaced and deleted versions, and delete markers."""
        with self.lock:
            return [(key, version) for key in self._keys_from(prefix, "") for version in self.versions[key]
                    if version.data is None or version is not self.versions[key][-1]]

    def authorize(self, operation: str) -> None:
        if operation in self.denied:
            raise Refusal(403, "AccessDenied", "Access Denied")

    def perform(self, request: Request) -> Reply:
        handler = getattr(self, re.sub("([A-Z])", r"_\1", request.operation).lower(), None)
        if handler is None:
            raise Refusal(501, "NotImplemented", "The mock does not implement this request.")
        with self.lock:
            if not request.operation.startswith("DeleteObject"):
                self.authorize(request.operation)
            reply: Reply = handler(request)
            return reply

    def _keys_from(self, prefix: str, first: str) -> Iterator[str]:
        for position in range(bisect.bisect_left(self._keys, max(prefix, first)), len(self._keys)):
            if not self._keys[position].startswith(prefix):
                return
            yield self._keys[position]

    def _page_size(self, request: Request) -> int:
        return min(self.page_size, int(request.query.get("max-keys", self.page_size)))

    def _find(self, request: Request) -> Version:
        wanted = request.query.get("versionId")
        found = [version for version in self.versions.get(request.key, []) if wanted in (None, version.id)]
        if not found or found[-1].data is None:
            raise Refusal(404, "NoSuchVersion" if wanted else "NoSuchKey", "The specified key does not exist.")
        return found[-1]

    def _stored(self, reply: Reply, key: str, data: bytes) -> Reply:
        version = self.put(key, data)
        reply.headers["ETag"] = f'"{hashlib.md5(data).hexdigest()}"'
        if self.versioning == "Enabled":
            reply.headers["x-amz-version-id"] = version.id
        return reply

    def _require_checksum(self, request: Request) -> None:
        if not any(name == "content-md5" or name.startswith("x-amz-checksum-") for name in request.headers):
            raise Refusal(400, "InvalidRequest", "Missing required header for this request: Content-MD5")

    def _require_object_lock(self) -> None:
        if not self.object_lock:
            raise Refusal(400, "InvalidRequest", "Bucket is missing Object Lock Configuration")

    def _put_object(self, request: Request) -> Reply:
        if self.object_lock:
            self._require_checksum(request)
        return self._stored(Reply(), request.key, request.body)

    def _get_object(self, request: Request) -> Reply:
        data = self._find(request).data or b""
        if "range" not in request.headers:
            return Reply(200, data)
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        if first >= len(data):
            raise Refusal(416, "InvalidRange", "The requested range is not satisfiable")
        last = min(last, len(data) - 1)
        return Reply(206, data[first:last + 1], {"Content-Range": f"bytes {first}-{last}/{len(data)}"})

    def _delete_object(self, request: Request) -> Reply:
        marker = self.delete(request.key, request.query.get("versionId"))
        return Reply(204, b"", {"x-amz-delete-marker": "true", "x-amz-version-id": marker.id} if marker else {})

    def _delete_objects(self, request: Request) -> Reply:
        self._require_checksum(request)
        root = ElementTree.fromstring(request.body)
        objects, content = root.findall("{*}Object"), ""
        if not 0 < len(objects) <= BATCH_MAX:
            raise Refusal(400, "MalformedXML", "The XML you provided was not well-formed")
        for element in objects:
            key, version_id = element.findtext("{*}Key", ""), element.findtext("{*}VersionId")
            named = fields(Key=key, VersionId=version_id)
            try:
                marker = self.delete(key, version_id)
            except Refusal as refusal:
                content += f"<Error>{named}{fields(Code=refusal.code, Message=refusal.message)}</Error>"
                continue
            if root.findtext("{*}Quiet") != "true":
                added = fields(DeleteMarker=True, DeleteMarkerVersionId=marker.id) if marker else ""
                content += f"<Deleted>{named}{added}</Deleted>"
        return document("DeleteResult", content)

    def _list_objects_v2(self, request: Request) -> Reply:
        # As in Amazon's tokens, there is a "+".
        padding, query, size = b"\x03\xef\xc1", request.query, self._page_size(request)
        after = query.get("start-after", "")
        if "continuation-token" in query:
            after = base64.b64decode(query["continuation-token"]).removeprefix(padding).decode()
        visible = (key for key in self._keys_from(query.get("prefix", ""), after)
                   if key != after and self.versions[key][-1].data is not None)
        keys = list(itertools.islice(visible, size + 1))
        token = base64.b64encode(padding + keys[size - 1].encode()).decode() if len(keys) > size else None
        content = fields(IsTruncated=token is not None, NextContinuationToken=token)
        for key in keys[:size]:
            version = self.versions[key][-1]
            entry = fields(Key=key, LastModified=timestamp(version.modified), Size=len(version.data or b""))
            content += f"<Contents>{entry}</Contents>"
        return document("ListBucketResult", content)

    def _versions_after(self, prefix: str, after_key: str, after_id: str | None) -> Iterator[tuple[str, Version]]:
        for key in self._keys_from(prefix, after_key):
            versions = self.versions[key][::-1]
            if key == after_key:
                # Like some servers, this one loses its position if the version has been deleted.
                ids = [version.id for version in versions]
                versions = versions[ids.index(after_id) + 1:] if after_id in ids else []
            yield from ((key, version) for version in versions)

    def _list_object_versions(self, request: Request) -> Reply:
        query, size = request.query, self._page_size(request)
        found = list(itertools.islice(self._versions_after(
            query.get("prefix", ""), query.get("key-marker", ""), query.get("version-id-marker")), size + 1))
        content = fields(IsTruncated=len(found) > size)
        if len(found) > size:
            content += fields(NextKeyMarker=found[size - 1][0], NextVersionIdMarker=found[size - 1][1].id)
        for key, version in found[:size]:
            name = "DeleteMarker" if version.data is None else "Version"
            entry = fields(Key=key, VersionId=version.id, IsLatest=version is self.versions[key][-1],
                           LastModified=timestamp(version.modified),
                           Size=None if version.data is None else len(version.data))
            content += f"<{name}>{entry}</{name}>"
        return document("ListVersionsResult", content)

    def _get_bucket_versioning(self, _: Request) -> Reply:
        return document("VersioningConfiguration", fields(Status=self.versioning or None))

    def _get_object_lock_configuration(self, _: Request) -> Reply:
        if not self.object_lock:
            raise Refusal(404, "ObjectLockConfigurationNotFoundError", "Object Lock configuration does not exist")
        # S3 counts whole days. Shorter periods, which tests need, are rounded down.
        days = int(self.retention_s // 86400)
        rule = f"<Rule><DefaultRetention>{fields(Mode='COMPLIANCE', Days=days)}</DefaultRetention></Rule>"
        return document("ObjectLockConfiguration", fields(ObjectLockEnabled="Enabled") + (rule if days else ""))

    def _get_object_retention(self, request: Request) -> Reply:
        self._require_object_lock()
        until = self._find(request).retain_until
        if not until:
            raise Refusal(404, "NoSuchObjectLockConfiguration", "The object does not have a ObjectLock configuration")
        return document("Retention", fields(Mode="COMPLIANCE", RetainUntilDate=timestamp(until)))

    def _get_object_legal_hold(self, request: Request) -> Reply:
        self._require_object_lock()
        if not self._find(request).legal_hold:
            raise Refusal(404, "NoSuchObjectLockConfiguration", "The object does not have a ObjectLock configuration")
        return document("LegalHold", fields(Status="ON"))

    def _parts(self, request: Request) -> dict[int, bytes]:
        if request.query["uploadId"] not in self._uploads:
            raise Refusal(404, "NoSuchUpload", "The specified upload does not exist.")
        return self._uploads[request.query["uploadId"]][2]

    def _create_multipart_upload(self, request: Request) -> Reply:
        upload = f"u+{next(self._ids)}"
        self._uploads[upload] = (request.key, time.time(), {})
        return document("InitiateMultipartUploadResult", fields(UploadId=upload))

    def _upload_part(self, request: Request) -> Reply:
        if self.object_lock:
            self._require_checksum(request)
        self._parts(request)[int(request.query["partNumber"])] = request.body
        return Reply(headers={"ETag": f'"{hashlib.md5(request.body).hexdigest()}"'})

    def _complete_multipart_upload(self, request: Request) -> Reply:
        data = b"".join(part for _, part in sorted(self._parts(request).items()))
        del self._uploads[request.query["uploadId"]]
        return self._stored(document("CompleteMultipartUploadResult", ""), request.key, data)

    def _abort_multipart_upload(self, request: Request) -> Reply:
        self._parts(request)
        del self._uploads[request.query["uploadId"]]
        return Reply(204)

    def _list_multipart_uploads(self, request: Request) -> Reply:
        return document("ListMultipartUploadsResult", "".join(
            f"<Upload>{fields(Key=key, UploadId=upload, Initiated=timestamp(began))}</Upload>"
            for upload, (key, began, _) in self._uploads.items() if key.startswith(request.query.get("prefix", ""))))


class S3Mock(Bucket):
    """Serves a Bucket from its creation until close()."""

    def __init__(self, versioning: bool = False, retention_s: float = 0, seed: int = 0,
                 host: str = "127.0.0.1") -> None:
        super().__init__(versioning, retention_s)
        # Secret key and session token by access key.
        self.credentials: dict[str, tuple[str, str | None]] = {ACCESS_KEY: (SECRET_KEY, None)}
        self.delay_s = 0.0  # Added to each request.
        self.throttle_rate = 0.0  # The share of requests that get 503 SlowDown.
        self.failure_rate = 0.0  # The share that get HTTP 500 or lose their connection, before or after they act.
        self.down = False  # Every connection is closed without a reply.
        self.unsupported: set[str] = set()  # Operations that get 501 NotImplemented.
        # Sees each request that has a valid signature. It may answer, or raise Refusal or ConnectionError.
        self.hook: Callable[[Request], Reply | None] | None = None
        self.counts: collections.Counter[str] = collections.Counter()  # Requests by operation, failed ones included.
        self.faults = 0  # Requests that were throttled, failed or dropped.
        self.most_at_once = 0  # The largest number of concurrent requests so far.
        self._at_once = 0
        self._random = random.Random(seed)
        self._server = Server(self, host)
        self.endpoint = f"http://{host}:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def __enter__(self) -> "S3Mock":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.down = True
        self._server.shutdown()
        self._server.server_close()

    def url(self, prefix: str) -> str:
        return f"s3://backups/{prefix}?endpoint={self.endpoint}"

    @staticmethod
    def environment() -> dict[str, str]:
        return {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}

    def serve(self, method: str, target: str, headers: dict[str, str], body: bytes) -> Reply:
        """Raises ConnectionError to close the connection without a reply."""
        url = urllib.parse.urlsplit(target)
        path, query = urllib.parse.unquote(url.path), dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        key = (path.split("/", 2) + [""])[2]
        request = Request(operation_of(method, key, query), key, query, headers, body)
        fault = self._admit(request)
        try:
            if fault == "dropped":
                raise ConnectionError
            if fault == "throttled":
                raise Refusal(503, "SlowDown", "Please reduce your request rate.")
            self._check_signature(method, path, request)
            if request.operation in self.unsupported:
                raise Refusal(501, "NotImplemented", "This functionality is not implemented.")
            if fault == "failed":
                raise Refusal(500, "InternalError", "We encountered an internal error. Please try again.")
            reply = (self.hook and self.hook(request)) or self.perform(request)
        except Refusal as refusal:
            reply = document("Error", fields(Code=refusal.code, Message=refusal.message), refusal.status)
        if fault == "reply lost":
            raise ConnectionError
        return reply

    def _admit(self, request: Request) -> str | None:
        """Counts and delays the request, and chooses its fault."""
        with self.lock:
            self.counts[request.operation] += 1
            self._at_once += 1
            self.most_at_once = max(self.most_at_once, self._at_once)
        time.sleep(self.delay_s)
        with self.lock:
            self._at_once -= 1
            draw, fault = self._random.random(), None
            if self.down:
                fault = "dropped"
            elif draw < self.throttle_rate:
                fault = "throttled"
            elif draw < self.throttle_rate + self.failure_rate:
                fault = self._random.choice(["failed", "dropped", "reply lost"])
            self.faults += fault is not None
            return fault

    def _check_signature(self, method: str, path: str, request: Request) -> None:
        headers, quote = request.headers, urllib.parse.quote
        parts = re.search(r"Credential=([^/]+)/(\S+?), ?SignedHeaders=(\S+?), ?Signature=(\w+)",
                          headers.get("authorization", ""))
        if parts is None or parts[1] not in self.credentials:
            raise Refusal(403, "InvalidAccessKeyId", "The access key does not exist in our records.")
        (secret, token), scope, names = self.credentials[parts[1]], parts[2], parts[3].split(";")
        if headers.get("x-amz-security-token") != token:
            raise Refusal(400, "InvalidToken", "The provided token is malformed or otherwise invalid.")
        query = sorted((quote(name, safe=""), quote(value, safe="")) for name, value in request.query.items())
        canonical = "\n".join([method, quote(path), "&".join(f"{name}={value}" for name, value in query),
                               "".join(f"{name}:{headers[name].strip()}\n" for name in names), parts[3],
                               headers["x-amz-content-sha256"]])
        key = f"AWS4{secret}".encode()
        for text in [*scope.split("/"), "\n".join(["AWS4-HMAC-SHA256", headers["x-amz-date"], scope,
                                                   hashlib.sha256(canonical.encode()).hexdigest()])]:
            key = hmac.digest(key, text.encode(), "sha256")
        if key.hex() != parts[4] or any(name.startswith("x-amz-") and name not in names for name in headers):
            raise Refusal(403, "SignatureDoesNotMatch", "The request signature does not match.")
        if headers["x-amz-content-sha256"] not in ("UNSIGNED-PAYLOAD", hashlib.sha256(request.body).hexdigest()):
            raise Refusal(400, "XAmzContentSHA256Mismatch", "The SHA-256 does not match the body.")
        if headers.get("content-md5") not in (None, base64.b64encode(hashlib.md5(request.body).digest()).decode()):
            raise Refusal(400, "BadDigest", "The Content-MD5 does not match the body.")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Server"

    def log_message(self, *_: object) -> None:
        pass

    def respond(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionError
        headers = {name.lower(): value for name, value in self.headers.items()}
        reply = self.server.mock.serve(self.command, self.path, headers, body)
        self.send_response(reply.status)
        for name, value in {**reply.headers, "Content-Length": str(len(reply.body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(reply.body)

    do_GET = do_PUT = do_POST = do_DELETE = respond


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, mock: S3Mock, host: str) -> None:
        super().__init__((host, 0), Handler)
        self.mock = mock

    def handle_error(self, request: object, client_address: object) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)  # type: ignore[arg-type]
