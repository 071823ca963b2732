"""Serves a Kafka topic and a bucket on loopback for freeze.sh. Prints the broker's address and the endpoint, and runs until its input ends."""

import hashlib
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "ci/pipelines/tests"))

from brokers import MockCluster

# suite/compatibility/offsets.rs serves the same object.
KEY, BODY = "events/1.csv", b"10\n11\n"
TAG = f'"{hashlib.md5(BODY).hexdigest()}"'
LISTING = (
    f"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>{KEY}</Key><ETag>{TAG}</ETag><Size>{len(BODY)}</Size>"
    "<LastModified>2019-01-01T00:00:00.000Z</LastModified></Contents></ListBucketResult>"
)


class Bucket(BaseHTTPRequestHandler):
    def do_GET(self):
        is_object = self.path.endswith(KEY)
        body = BODY if is_object else LISTING.encode()
        is_range = is_object and "Range" in self.headers
        self.send_response(206 if is_range else 200)
        if is_range:
            self.send_header("Content-Range", f"bytes 0-{len(body) - 1}/{len(body)}")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", TAG)
        self.end_headers()
        self.wfile.write(body)


with MockCluster() as kafka, ThreadingHTTPServer(("127.0.0.1", 0), Bucket) as bucket:
    kafka.create_topic("events", 2)
    kafka.produce("events", ["1", None, "2"], 0)
    kafka.produce("events", ["3"], 1)
    threading.Thread(target=bucket.serve_forever, daemon=True).start()
    print(kafka.address, f"http://127.0.0.1:{bucket.server_port}", flush=True)
    sys.stdin.read()
