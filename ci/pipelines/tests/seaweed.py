"""SeaweedFS on loopback, as an S3 store that checks signatures.

`python seaweed.py COMMAND...` runs a command with the variables that point the backup tests at such a store.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import boto3
from botocore.config import Config
from harness import HOST, Process, environment, free_port

# All tests share it, because a new server takes a long time to allocate volumes for a second bucket.
BUCKET = "tests"
KEY, SECRET = "stoa-test-key", "stoa-test-secret"
CREDENTIALS = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}


def location(path, endpoint, credentials=CREDENTIALS, **config):
    """The source clause of CREATE PIPELINE."""
    return f"S3 '{path}' CONFIG '{json.dumps({'endpoint_url': endpoint, **config})}' CREDENTIALS '{json.dumps(credentials)}'"


class SeaweedFS(Process):
    def __init__(self, directory):
        ports = {f"{part}.port{suffix}": free_port() for part in ("master", "volume", "filer", "s3") for suffix in ("", ".grpc")}
        self.port = ports["s3.port"]
        self.endpoint = f"http://{HOST}:{self.port}"
        command = [os.environ.get("WEED", "weed"), f"-logdir={directory}", "server", f"-dir={directory}", f"-ip={HOST}", f"-ip.bind={HOST}"]
        command += ["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=1000", "-volume.minFreeSpace=0"]
        command += ["-master.peers=none", "-s3", "-s3.port.iceberg=0", *(f"-{name}={port}" for name, port in ports.items())]
        keys = {name.upper(): value for name, value in CREDENTIALS.items()}
        super().__init__(command, directory, keys, "Start Seaweed S3 API Server")
        # The variables that make this the store of a Stoa process.
        self.variables = keys | {"AWS_ENDPOINT_URL": self.endpoint, "AWS_ALLOW_HTTP": "true"}
        config = Config(proxies={}, retries={"max_attempts": 6}, defaults_mode="legacy", request_checksum_calculation="when_required")
        self.client = boto3.client("s3", endpoint_url=self.endpoint, region_name="us-east-1", config=config, **CREDENTIALS)

    def start(self):
        super().start()
        self.client.create_bucket(Bucket=BUCKET)
        self.put(f"{BUCKET}/ready", "x")

    def put(self, path, body):
        self.client.put_object(Bucket=BUCKET, Key=path.removeprefix(f"{BUCKET}/"), Body=body)

    def delete(self, path):
        self.client.delete_object(Bucket=BUCKET, Key=path.removeprefix(f"{BUCKET}/"))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="seaweedfs-") as data:
        store = SeaweedFS(Path(data))
        try:
            store.start()
            sys.exit(subprocess.call(sys.argv[1:], env=environment(Path.home()) | store.variables | {"STOA_TEST_BUCKET": BUCKET}))
        finally:
            store.kill()
