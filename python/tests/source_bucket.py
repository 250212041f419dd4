# SPDX-License-Identifier: Apache-2.0
"""A bucket on loopback that can be listed and read, and that notes what was read."""

import bisect
import collections
import hashlib
import http.server
import io
import tarfile
import threading
from urllib.parse import parse_qsl, quote, unquote, urlsplit

PAGE = 1000


def to_tar(members):
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for name, data in members.items():
            header = tarfile.TarInfo(name)
            header.size = len(data)
            archive.addfile(header, io.BytesIO(data))
    return content.getvalue()


class SourceBucket(http.server.ThreadingHTTPServer):
    """It answers for any name of a bucket. `before_listing` gets the first key of each page, and may block or return an HTTP status."""

    request_queue_size = 128

    def __init__(self, monkeypatch):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.objects = {}
        self.refused = set()
        self.bytes_read = collections.Counter()
        self.before_listing = lambda key: None
        threading.Thread(target=self.serve_forever, daemon=True).start()
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{self.server_port}")
        for name, value in {"ACCESS_KEY_ID": "made-up", "SECRET_ACCESS_KEY": "made-up", "REGION": "us-east-1"}.items():
            monkeypatch.setenv(f"AWS_{name}", value)
        monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")

    def put(self, key, content):
        self.objects[key] = content, hashlib.md5(content).hexdigest()

    def handle_error(self, request, client_address):
        """Tests kill its clients."""

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        key = unquote(url.path[1:].partition("/")[2])
        if "list-type" in query:
            return self.list_keys(query)
        if key not in self.server.objects:
            return self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        if key in self.server.refused:
            return self.answer(403, b"<Error><Code>AccessDenied</Code></Error>")
        content, etag = self.server.objects[key]
        first, _, last = self.headers.get("Range", "bytes=0-").removeprefix("bytes=").partition("-")
        part = content[int(first) : int(last or len(content)) + 1]
        self.server.bytes_read[key] += len(part) * (self.command == "GET")
        if "Range" not in self.headers:
            return self.answer(200, part, ETag=f'"{etag}"')
        span = f"bytes {first}-{int(first) + len(part) - 1}/{len(content)}"
        return self.answer(206, part, **{"ETag": f'"{etag}"', "Content-Range": span})

    do_HEAD = do_GET

    def list_keys(self, query):
        after = query.get("continuation-token") or query.get("start-after", "")
        prefix = query.get("prefix", "")
        every = sorted(self.server.objects)
        first = max(bisect.bisect_right(every, after), bisect.bisect_left(every, prefix))
        keys = [key for key in every[first : first + PAGE + 1] if key.startswith(prefix)]
        if status := keys and self.server.before_listing(keys[0]):
            return self.answer(status, b"<Error><Code>InvalidArgument</Code><Message>the listing broke</Message></Error>")
        text = "<ListBucketResult><EncodingType>url</EncodingType>"
        if len(keys) > PAGE:
            text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{keys[PAGE - 1]}</NextContinuationToken>"
        for key in keys[:PAGE]:
            content, etag = self.server.objects[key]
            text += f'<Contents><Key>{quote(key)}</Key><ETag>"{etag}"</ETag><Size>{len(content)}</Size></Contents>'
        return self.answer(200, f"{text}</ListBucketResult>".encode())

    def answer(self, status, body, **headers):
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(body)}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    def log_message(self, *_):
        pass
