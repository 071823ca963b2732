"""An OAuth issuer on loopback that grants signed JWTs for client credentials."""

import json
import threading
import time
import uuid
from base64 import b64encode, urlsafe_b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from harness import HOST

CLIENT, SECRET, SCOPE, AUDIENCE = "loader", "battery-staple", "read a&b", "kafka"


def encode(data):
    return urlsafe_b64encode(data).rstrip(b"=").decode()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        modulus = self.server.key.public_key().public_numbers().n.to_bytes(256, "big")
        self.reply(
            200,
            {
                "keys": [
                    {
                        "kty": "RSA",
                        "kid": "1",
                        "use": "sig",
                        "alg": "RS256",
                        "n": encode(modulus),
                        "e": "AQAB",
                    }
                ]
            },
        )

    def do_POST(self):
        issuer, form = (
            self.server,
            parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode()),
        )
        issuer.requests.append(self.path)
        if (
            self.headers["Authorization"]
            != "Basic " + b64encode(f"{CLIENT}:{SECRET}".encode()).decode()
        ):
            self.reply(
                401,
                {"error": "invalid_client", "error_description": f"expected {SECRET}"},
            )
        elif form != {"grant_type": ["client_credentials"], "scope": [SCOPE]}:
            self.reply(400, {"error": "invalid_scope"})
        else:
            self.reply(
                issuer.status,
                {
                    "access_token": issuer.token(),
                    "token_type": "Bearer",
                    "expires_in": issuer.lifetime,
                },
            )

    def reply(self, status, document):
        self.send_response(status)
        self.send_header("Location", "/moved")
        self.end_headers()
        self.wfile.write(json.dumps(document).encode())

    def log_message(self, *_):
        pass


class Issuer(ThreadingHTTPServer):
    """Answers a POST with a token, and a GET with its public key."""

    def __init__(self):
        super().__init__((HOST, 0), Handler)
        self.url, self.key, self.issued = (
            f"http://{HOST}:{self.server_port}",
            rsa.generate_private_key(65537, 2048),
            [],
        )
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self):
        self.status, self.lifetime, self.audience, self.requests = (
            200,
            3600,
            AUDIENCE,
            [],
        )

    def token(self, lifetime=None):
        now = int(time.time())
        claims = {
            "sub": CLIENT,
            "aud": self.audience,
            "iat": now - 600,
            "exp": now + (lifetime or self.lifetime),
            "jti": uuid.uuid4().hex,
        }
        signed = ".".join(
            encode(json.dumps(part).encode())
            for part in ({"alg": "RS256", "kid": "1"}, claims)
        )
        self.issued.append(
            f"{signed}.{encode(self.key.sign(signed.encode(), padding.PKCS1v15(), SHA256()))}"
        )
        return self.issued[-1]

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
