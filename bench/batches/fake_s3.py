# SPDX-License-Identifier: Apache-2.0
"""A stand-in for S3 on loopback, for source_costs.py. It checks no signatures, and every answer comes late.

The buckets `objects` and `shards` are made up as they are asked for, so their size costs nothing. `tables` keeps in memory
what it is given. The server shares its cores with what is measured, so it parses HTTP itself and hashes no source.
"""

import bisect
import collections
import contextlib
import dataclasses
import functools
import hashlib
import io
import socketserver
import tarfile
import threading
import time
import uuid
from collections.abc import Iterator
from http import HTTPStatus
from typing import NamedTuple, Protocol
from urllib.parse import parse_qsl, unquote
from xml.etree import ElementTree
from xml.sax.saxutils import escape

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

FOLDER_OBJECTS = 1000
PAGE_KEYS = 1000
PARQUET_ROWS = 10_000
PHOTO_BYTES = tarfile.BLOCKSIZE
SAMPLE_BYTES = tarfile.BLOCKSIZE + PHOTO_BYTES
LAST_CHARACTER = chr(0x10FFFF)
MODIFIED_IN_XML = "<LastModified>2026-01-01T00:00:00.000Z</LastModified>"
MODIFIED_IN_HEADER = "Thu, 01 Jan 2026 00:00:00 GMT"


class Request(NamedTuple):
    method: str
    bucket: str
    key: str
    query: dict[str, str]
    headers: dict[str, str]  # by names in lower case
    body: bytes


class Response(NamedTuple):
    status: HTTPStatus
    headers: dict[str, str]
    body: bytes | memoryview = b""


class Bucket(Protocol):
    """Objects that are numbered in the order of their keys."""

    def __len__(self) -> int: ...

    def key(self, number: int) -> str: ...

    def etag(self, number: int) -> str: ...

    def size(self, number: int) -> int: ...

    def read(self, number: int) -> memoryview: ...


class MadeUpBucket:
    """A bucket that has as many objects as `count` says."""

    count = 0

    def __len__(self) -> int:
        return self.count

    def etag(self, number: int) -> str:
        return f'"{number:032x}"'


class LooseObjects(MadeUpBucket):
    def key(self, number: int) -> str:
        return f"{number // FOLDER_OBJECTS:06}/{number:09}.jpg"

    def size(self, number: int) -> int:
        return PHOTO_BYTES

    def read(self, number: int) -> memoryview:
        return memoryview((b"%09d" % number).ljust(PHOTO_BYTES))


class Shards(MadeUpBucket):
    """Tar files. Each is a copy of one template, with its own stamp in the name and the content of every sample."""

    def __init__(self, samples: int) -> None:
        self.samples = samples
        self.template = io.BytesIO()
        with tarfile.open(fileobj=self.template, mode="w", format=tarfile.USTAR_FORMAT) as archive:
            for number in range(samples):
                member = tarfile.TarInfo(f"{self.stamp(0)}-{number:06}.jpg")
                member.size = PHOTO_BYTES
                archive.addfile(member, io.BytesIO(member.name.encode().ljust(PHOTO_BYTES)))
        self.make_or_recall = functools.lru_cache(16)(self.make)  # a client reads several shards at once, each in ranges

    @staticmethod
    def stamp(number: int) -> str:
        """The digits of all stamps have the same sum, so the checksums of the template's headers stay right."""
        return f"{number:06}{999_999 - number:06}"

    def key(self, number: int) -> str:
        return f"{number:06}.tar"

    def size(self, number: int) -> int:
        return self.template.tell()

    def read(self, number: int) -> memoryview:
        return self.make_or_recall(number)

    def make(self, number: int) -> memoryview:
        shard = np.array(self.template.getbuffer())
        stamp = np.frombuffer(self.stamp(number).encode(), "u1")
        shard[: self.samples * SAMPLE_BYTES].reshape(-1, tarfile.BLOCKSIZE)[:, : len(stamp)] = stamp
        return shard.data


class ParquetFiles(MadeUpBucket):
    """All have the same rows, which does not matter until the first batch."""

    def __init__(self) -> None:
        photos = [(b"\xff\xd8\xff%09d" % number).ljust(PHOTO_BYTES) for number in range(PARQUET_ROWS)]  # they begin as a JPEG does
        content = io.BytesIO()
        pq.write_table(pa.table({"jpg": photos}), content, compression="none", use_dictionary=False, write_statistics=False)
        self.template = content.getvalue()

    def key(self, number: int) -> str:
        return f"{number:06}.parquet"

    def size(self, number: int) -> int:
        return len(self.template)

    def read(self, number: int) -> memoryview:
        return memoryview(self.template)


class Tables:
    """A bucket that can be written."""

    def __init__(self) -> None:
        self.keys: list[str] = []
        self.bodies: dict[str, bytes] = {}
        self.etags: dict[str, str] = {}
        self.uploads: dict[str, dict[int, bytes]] = {}

    def __len__(self) -> int:
        return len(self.keys)

    def key(self, number: int) -> str:
        return self.keys[number]

    def etag(self, number: int) -> str:
        return self.etags[self.keys[number]]

    def size(self, number: int) -> int:
        return len(self.bodies[self.keys[number]])

    def read(self, number: int) -> memoryview:
        return memoryview(self.bodies[self.keys[number]])

    def write(self, request: Request) -> Response:
        if "uploads" in request.query or "uploadId" in request.query:
            return self.upload_in_parts(request)
        if "x-amz-copy-source" in request.headers:
            source = unquote(request.headers["x-amz-copy-source"]).lstrip("/").removeprefix("tables/")
            return self.put(request, self.bodies[source], "CopyObjectResult") if source in self.bodies else NO_SUCH_KEY
        if request.method == "PUT":
            return self.put(request, request.body)
        if request.method == "DELETE":
            self.delete(request.key)
            return Response(HTTPStatus.NO_CONTENT, {})
        if "delete" in request.query:
            for key in ElementTree.fromstring(request.body).iterfind(".//{*}Key"):
                self.delete(key.text or "")
            return to_xml("DeleteResult", "")
        return NOT_IMPLEMENTED

    def upload_in_parts(self, request: Request) -> Response:
        if "uploads" in request.query:
            upload = uuid.uuid4().hex
            self.uploads[upload] = {}
            return to_xml("InitiateMultipartUploadResult", f"<UploadId>{upload}</UploadId>")
        if request.method == "PUT":
            self.uploads[request.query["uploadId"]][int(request.query["partNumber"])] = request.body
            return Response(HTTPStatus.OK, {"ETag": to_etag(request.body)})
        parts = self.uploads.pop(request.query["uploadId"])
        if request.method == "DELETE":
            return Response(HTTPStatus.NO_CONTENT, {})
        return self.put(request, b"".join(parts[number] for number in sorted(parts)), "CompleteMultipartUploadResult")

    def put(self, request: Request, body: bytes, result: str = "") -> Response:
        """`result` names the element in which the answer has the ETag, if it is not a header."""
        before = self.etags.get(request.key)
        if before and "if-none-match" in request.headers:
            return PRECONDITION_FAILED
        if request.headers.get("if-match", before) != before:
            return PRECONDITION_FAILED
        if not before:
            bisect.insort(self.keys, request.key)
        etag = to_etag(body)
        self.bodies[request.key] = body
        self.etags[request.key] = etag
        return to_xml(result, f"<ETag>{etag}</ETag>") if result else Response(HTTPStatus.OK, {"ETag": etag})

    def delete(self, key: str) -> None:
        if self.etags.pop(key, None):
            del self.bodies[key]
            self.keys.remove(key)


def to_etag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


def to_xml(element: str, content: str, status: HTTPStatus = HTTPStatus.OK) -> Response:
    return Response(status, {}, f'<?xml version="1.0" encoding="UTF-8"?><{element}>{content}</{element}>'.encode())


NO_SUCH_KEY = to_xml("Error", "<Code>NoSuchKey</Code>", HTTPStatus.NOT_FOUND)
NO_SUCH_BUCKET = to_xml("Error", "<Code>NoSuchBucket</Code>", HTTPStatus.NOT_FOUND)
PRECONDITION_FAILED = to_xml("Error", "<Code>PreconditionFailed</Code>", HTTPStatus.PRECONDITION_FAILED)
NOT_IMPLEMENTED = to_xml("Error", "<Code>NotImplemented</Code>", HTTPStatus.NOT_IMPLEMENTED)


def count_before(bucket: Bucket, key: str) -> int:
    return bisect.bisect_left(range(len(bucket)), key, key=bucket.key)


def list_page(bucket: Bucket, query: dict[str, str]) -> Response:
    """Answer ListObjectsV2. A continuation token is the key with which the next page begins."""
    prefix = query.get("prefix", "")
    delimiter = query.get("delimiter")
    limit = min(int(query.get("max-keys", PAGE_KEYS)), PAGE_KEYS)
    first = query.get("continuation-token") or query.get("start-after", "") + "\0"
    number = count_before(bucket, max(prefix, first))
    end = count_before(bucket, prefix + LAST_CHARACTER)
    objects: list[str] = []
    folders: list[str] = []
    while number < end and len(objects) + len(folders) < limit:
        key = bucket.key(number)
        if delimiter and delimiter in key[len(prefix) :]:
            folder = key[: key.index(delimiter, len(prefix)) + len(delimiter)]
            folders.append(f"<CommonPrefixes><Prefix>{escape(folder)}</Prefix></CommonPrefixes>")
            number = count_before(bucket, folder + LAST_CHARACTER)
        else:
            facts = f"{MODIFIED_IN_XML}<ETag>{bucket.etag(number)}</ETag><Size>{bucket.size(number)}</Size>"
            objects.append(f"<Contents><Key>{escape(key)}</Key>{facts}</Contents>")
            number += 1
    head = f"<Prefix>{escape(prefix)}</Prefix><KeyCount>{len(objects) + len(folders)}</KeyCount>"
    if number < end:
        head += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{escape(bucket.key(number))}</NextContinuationToken>"
    else:
        head += "<IsTruncated>false</IsTruncated>"
    return to_xml("ListBucketResult", "".join([head, *objects, *folders]))


def get_object(bucket: Bucket, request: Request) -> Response:
    number = count_before(bucket, request.key)
    if number == len(bucket) or bucket.key(number) != request.key:
        return NO_SUCH_KEY
    etag = bucket.etag(number)
    if request.headers.get("if-match", etag) != etag:
        return PRECONDITION_FAILED
    headers = {"ETag": etag, "Last-Modified": MODIFIED_IN_HEADER}
    body = bucket.read(number)
    if "range" not in request.headers:
        return Response(HTTPStatus.OK, headers, body)
    first, _, last = request.headers["range"].removeprefix("bytes=").partition("-")
    wanted = slice(int(first), int(last or len(body)) + 1) if first else slice(-int(last), None)
    start, end, _ = wanted.indices(len(body))
    headers["Content-Range"] = f"bytes {start}-{end - 1}/{len(body)}"
    return Response(HTTPStatus.PARTIAL_CONTENT, headers, body[start:end])


@dataclasses.dataclass
class Traffic:
    """What the server has seen of one run."""

    requests: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)  # by bucket
    shard_bytes: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)  # asked for, by key
    first_batch: float | None = None  # time.monotonic() when a model first asked for /first-batch


class Connection(socketserver.StreamRequestHandler):
    server: "Server"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            while request := self.receive():
                status, headers, body = self.server.answer(request)
                time.sleep(self.server.latency)
                lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
                self.wfile.write(f"HTTP/1.1 {status.value} {status.phrase}\r\n{lines}Content-Length: {len(body)}\r\n\r\n".encode())
                if request.method != "HEAD":
                    self.wfile.write(body)

    def receive(self) -> Request | None:
        """Return None if the client has gone."""
        words = self.rfile.readline().decode().split()
        if not words:
            return None
        headers = {}
        while line := self.rfile.readline().decode().strip():
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip()
        if "expect" in headers:
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        length = int(headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            return None
        path, _, query = words[1].partition("?")
        bucket, _, key = unquote(path[1:]).partition("/")
        return Request(words[0], bucket, key, dict(parse_qsl(query, keep_blank_values=True)), headers, body)


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, latency: float, shard_samples: int) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.endpoint = f"http://127.0.0.1:{self.server_address[1]}"
        self.latency = latency  # seconds
        self.objects = LooseObjects()
        self.shards = Shards(shard_samples)
        self.parquet = ParquetFiles()
        self.tables = Tables()
        self.traffic = Traffic()
        self.lock = threading.Lock()

    def answer(self, request: Request) -> Response:
        if request.bucket == "first-batch":
            self.traffic.first_batch = self.traffic.first_batch or time.monotonic()
            return Response(HTTPStatus.OK, {})
        with self.lock:
            response = self.route(request)
            self.traffic.requests[request.bucket] += 1
            reads_object = request.method == "GET" and "ETag" in response.headers
            if reads_object and request.bucket == "shards":
                self.traffic.shard_bytes[request.key] += len(response.body)
            return response

    def route(self, request: Request) -> Response:
        buckets: dict[str, Bucket] = {"objects": self.objects, "shards": self.shards, "parquet": self.parquet, "tables": self.tables}
        if request.bucket not in buckets:
            return NO_SUCH_BUCKET
        if request.method not in ("GET", "HEAD"):
            return self.tables.write(request) if request.bucket == "tables" else NOT_IMPLEMENTED
        if request.key:
            return get_object(buckets[request.bucket], request)
        if "list-type" in request.query:
            return list_page(buckets[request.bucket], request.query)
        return Response(HTTPStatus.OK, {}) if request.method == "HEAD" else NOT_IMPLEMENTED


@contextlib.contextmanager
def serve(latency: float, shard_samples: int) -> Iterator[Server]:
    with Server(latency, shard_samples) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield server
        finally:
            server.shutdown()
