"""A location in SeaweedFS behind a proxy that can add latency and errors."""

import random
import time

from seaweed import BUCKET

LATENCY = 0.03
# The share of requests that get each of three faults.
FAULT_RATE = 0.01


class Bucket:
    """A test may set `intercept`, which gets each request first and returns a response or None."""

    def __init__(self, store, proxy, prefix, is_faulty):
        self.store, self.proxy, self.prefix, self.is_faulty = store, proxy, prefix, is_faulty
        self.url = f"s3://{BUCKET}/{prefix}"
        self.env = store.variables | {"AWS_ENDPOINT_URL": proxy.endpoint, "AWS_REGION": "us-east-1", "STOA_FILES": f"s3://{BUCKET}/"}
        self.random, self.intercept = random.Random(1), lambda request: None
        proxy.respond = self.respond

    def respond(self, request):
        if response := self.intercept(request):
            return response
        if not self.is_faulty:
            return request.forward()
        time.sleep(LATENCY)
        fault = int(self.random.random() / FAULT_RATE)
        if fault == 0:
            return 503, {}, b""
        if fault == 1:
            raise ConnectionError
        response = request.forward()
        # The request has taken effect.
        return (500, {}, b"") if fault == 2 else response

    def objects(self):
        pages = self.store.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=f"{self.prefix}/")
        return {found["Key"].removeprefix(f"{self.prefix}/") for page in pages for found in page.get("Contents", [])}

    def get(self, name):
        return self.store.client.get_object(Bucket=BUCKET, Key=f"{self.prefix}/{name}")["Body"].read()

    def put(self, name, body):
        self.store.put(f"{self.prefix}/{name}", body)

    def delete(self, name):
        self.store.delete(f"{self.prefix}/{name}")
