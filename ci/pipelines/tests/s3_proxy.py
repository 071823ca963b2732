"""An HTTP proxy in front of SeaweedFS that records requests and injects faults."""

import http.client
import threading
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import HOST

HEADERS = ("ETag", "Content-Range", "Content-Length", "Last-Modified")


class Handler(BaseHTTPRequestHandler):
    def forward(self):
        """The status, headers and body of the store's response."""
        with closing(http.client.HTTPConnection(HOST, self.server.store.port, timeout=60)) as upstream:
            upstream.request(self.command, self.path, self.body or None, dict(self.headers))
            response = upstream.getresponse()
            headers = {name: response.headers[name] for name in HEADERS if name in response.headers}
            return response.status, headers, response.read()

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(self)
        with suppress(ConnectionError):
            status, headers, body = self.server.respond(self)
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)
        self.body = b""

    do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, *_):
        pass


class Proxy(ThreadingHTTPServer):
    """A test replaces `respond`. Raising ConnectionError there drops the connection."""

    request_queue_size = 128

    def __init__(self, store):
        super().__init__((HOST, 0), Handler)
        self.store, self.requests, self.respond = store, [], Handler.forward
        self.endpoint = f"http://{HOST}:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
