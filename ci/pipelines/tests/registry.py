"""A stub of the Confluent Schema Registry on loopback."""

import json
import threading
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        registry = self.server
        registry.requests.append(self.path)
        if registry.outage == "disconnect":
            return
        if registry.outage:
            status, document = registry.outage, {}
        elif registry.login and self.headers["Authorization"] != "Basic " + b64encode(registry.login.encode()).decode():
            status, document = 401, {"error_code": 401}
        elif self.path in registry.documents:
            status, document = 200, registry.documents[self.path]
        else:
            status, document = 404, {"error_code": 40403}
        self.send_response(status)
        self.send_header("Location", "/moved")
        self.end_headers()
        self.wfile.write(json.dumps(document).encode())

    def log_message(self, *_):
        pass


class Registry(ThreadingHTTPServer):
    """`outage` is "disconnect" or the status of every response. `login` is the required "user:password"."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.documents, self.requests, self.outage, self.login = {}, [], None, None
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def register(self, schema, **members):
        """Returns the bytes that precede a value of this schema."""
        number = len(self.documents) + 1
        self.documents[f"/schemas/ids/{number}"] = {"schema": json.dumps(schema), **members}
        return number.to_bytes(5, "big")

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
