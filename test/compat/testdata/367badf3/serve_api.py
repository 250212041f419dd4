# SPDX-License-Identifier: Apache-2.0
"""serve_api.py PORT

The paid API of write-jobs.sh, which tasks have as their http_proxy. No two of its answers are equal.
"""

import itertools
import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

SERIALS = itertools.count(1)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = json.dumps({"text": f"bought-{next(SERIALS)}", "usage": {"prompt_tokens": 30, "completion_tokens": 10}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        if self.path.endswith("/lasting"):
            self.send_header("Cache-Control", "max-age=2000000000")  # 63 years
        if self.path.endswith("/tagged"):
            self.send_header("ETag", '"stored"')
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
