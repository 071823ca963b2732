"""Iceberg REST catalogs on loopback: that of SeaweedFS, which checks signatures, and a mock with tokens and paging."""

import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from harness import HOST, free_port
from pyiceberg.catalog.rest import RestCatalog
from seaweed import KEY, SECRET, SeaweedFS

REGION = "us-east-1"
SIGNING = {"rest.sigv4-enabled": "true", "rest.signing-name": "s3", "rest.signing-region": REGION}
TOKEN, CLIENT, CLIENT_SECRET = "static-test-token", "test-client", "test secret&=+"


def variables(s3, endpoint):
    return s3.variables | {"AWS_ENDPOINT_URL": endpoint, "AWS_REGION": REGION}


def storage_properties(s3):
    """Without a region, pyiceberg would ask AWS for it."""
    return {"s3.endpoint": s3.endpoint, "s3.region": REGION, "s3.access-key-id": KEY, "s3.secret-access-key": SECRET}


class SeaweedCatalog(SeaweedFS):
    config = {"warehouse": "s3://house/", "prefix": "house"} | SIGNING

    def __init__(self, directory):
        super().__init__(directory)
        port = free_port()
        self.command[self.command.index("-s3.port.iceberg=0")] = f"-s3.port.iceberg={port}"
        self.url = f"http://{HOST}:{port}"

    def create_warehouse(self):
        """Returns pyiceberg's client."""
        options = dict(option.split("=", 1) for option in self.command if "=" in option)
        servers = [f"-{part}={HOST}:{options[f'-{part}.port']}.{options[f'-{part}.port.grpc']}" for part in ("master", "filer")]
        script = b"s3tables.bucket -create -name house -account 000000000000\n"
        subprocess.run([self.command[0], "shell", *servers], input=script, cwd=self.directory, env=self.env, check=True, timeout=120)
        keys = {"client.access-key-id": KEY, "client.secret-access-key": SECRET, "client.region": REGION}
        return RestCatalog("tests", uri=self.url, **self.config, **keys, **storage_properties(self))


def failure(status, kind, message):
    return status, {"error": {"message": message, "type": kind, "code": status}}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(f"{self.command} {unquote(self.path)}")
        if self.command == "POST":
            status, reply = self.server.issue_token(url.path, dict(parse_qsl(body.decode())))
        elif self.headers.get("Authorization", "").removeprefix("Bearer ") not in self.server.tokens:
            status, reply = failure(401, "NotAuthorizedException", "Not authorized")
        else:
            status, reply = self.server.respond(unquote(url.path), dict(parse_qsl(url.query)))
        data = reply if isinstance(reply, bytes) else json.dumps(reply).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_HEAD = do_POST = do_GET

    def log_message(self, *_):
        pass


class MockCatalog(ThreadingHTTPServer):
    """The warehouse `house` with the namespace `sales`. `tables` maps names to objects with the path `metadata`."""

    def __init__(self):
        super().__init__((HOST, 0), Handler)
        self.url, self.token_path = f"http://{HOST}:{self.server_port}", "/v1/oauth/tokens"
        self.tables, self.tokens, self.issued, self.requests = {}, {TOKEN}, 0, []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def issue_token(self, path, form):
        expected = {"grant_type": "client_credentials", "client_id": CLIENT, "client_secret": CLIENT_SECRET}
        if path != self.token_path or not expected.items() <= form.items():
            return 401, {"error": "invalid_client", "error_description": "Unknown client"}
        self.issued += 1
        self.tokens.add(token := f"issued-test-token-{self.issued}")
        return 200, {"access_token": token, "token_type": "bearer", "expires_in": 3600}

    def respond(self, path, query):
        namespace = "/v1/catalogs/house/namespaces/sales"
        if path == "/v1/config" and query.get("warehouse") == "house":
            return 200, {"defaults": {}, "overrides": {"prefix": "catalogs/house"}}
        if path == namespace:
            return 200, {"namespace": ["sales"], "properties": {}}
        if path == f"{namespace}/tables":
            first = int(query.get("pageToken", "").removeprefix("a+b&c=") or 0)
            page = [{"namespace": ["sales"], "name": name} for name in sorted(self.tables)[first : first + 2]]
            return 200, {"identifiers": page, "next-page-token": f"a+b&c={first + 2}" if first + 2 < len(self.tables) else None}
        if table := self.tables.get(path.removeprefix(f"{namespace}/tables/")):
            return 200, {"metadata-location": table.metadata.as_uri(), "metadata": json.loads(table.metadata.read_text()), "config": {}}
        return failure(404, "NoSuchTableException" if path.startswith(namespace) else "NoSuchNamespaceException", "Not found")
