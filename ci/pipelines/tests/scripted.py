"""A Kafka broker whose log a test writes: transactions, compaction, damage, TLS and SASL, which librdkafka's mock lacks."""

import gzip
import hashlib
import hmac
import io
import os
import socket
import socketserver
import struct
import threading
import time
from base64 import b64decode, b64encode
from contextlib import suppress

PRODUCE, FETCH, LIST_OFFSETS, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 0, 1, 2, 3, 17, 18, 36
# Clients infer the record format from the version of PRODUCE.
SUPPORTED = {PRODUCE: 3, FETCH: 4, LIST_OFFSETS: 2, METADATA: 4, SASL_HANDSHAKE: 1, API_VERSIONS: 0, SASL_AUTHENTICATE: 0}
OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC, TOPIC_AUTHORIZATION_FAILED = 1, 3, 29
UNSUPPORTED_MECHANISM, UNSUPPORTED_VERSION, AUTHENTICATION_FAILED = 33, 35, 58
USER, PASSWORD = "loader", "correct-horse"


def pack(layout, *values):
    return struct.pack(">" + layout, *values)


def text(value):
    return pack("h", len(value)) + value.encode()


def blob(value):
    return pack("i", len(value)) + value


def array(items):
    return pack("i", len(items)) + b"".join(items)


def varint(number):
    """A zigzag varint, as in Kafka's records and in Avro."""
    bits, encoded = (number << 1) ^ (number >> 63), bytearray()
    while bits > 127:
        bits, low = divmod(bits, 128)
        encoded.append(low + 128)
    return bytes([*encoded, bits])


def varbytes(value):
    return varint(-1) if value is None else varint(len(value)) + value


CRC_TABLE = list(range(256))
for _ in range(8):
    CRC_TABLE = [(entry >> 1) ^ (0x82F63B78 if entry & 1 else 0) for entry in CRC_TABLE]


def checksum(data):
    state = 2**32 - 1
    for byte in data:
        state = CRC_TABLE[(state ^ byte) & 255] ^ (state >> 8)
    return 2**32 - 1 - state


class Log:
    """A partition."""

    def __init__(self):
        self.end, self.batches, self.open, self.aborted = 0, [], {}, []

    @property
    def stable(self):
        return min([self.end, *self.open.values()])

    def append(self, values, producer=-1, marker=None, corrupt=False, compress=False):
        """Appends a record batch. None is a tombstone, and `...` a record that compaction removed."""
        key = b"key" if marker is None else pack("hh", 0, marker)
        kept = [(delta, value) for delta, value in enumerate(values) if value is not ...]
        records = [varbytes(bytes(2) + varint(delta) + varbytes(key) + varbytes(value) + varint(0)) for delta, value in kept]
        attributes = (producer >= 0) << 4 | (marker is not None) << 5 | compress
        body = b"".join(records)
        checked = pack("hi16xq6xi", attributes, len(values) - 1, producer, len(records)) + (gzip.compress(body) if compress else body)
        if producer >= 0:
            self.open.setdefault(producer, self.end)
        self.batches.append((self.end + len(values), pack("q", self.end) + blob(pack("4xbI", 2, checksum(checked) ^ corrupt) + checked)))
        self.end += len(values)

    def finish(self, producer, commit):
        if not commit:
            self.aborted.append((producer, self.open[producer], self.end))
        self.append([pack("hi", 0, 0)], producer, marker=commit)
        del self.open[producer]

    def read(self, offset, end, limit):
        """Like Kafka, returns the first batch whole and cuts the rest at the limit."""
        data = bytearray()
        for batch in (batch for after, batch in self.batches if offset < after <= end):
            data += batch[: limit - len(data)] if data else batch
            if len(data) >= limit:
                break
        return bytes(data)


class Request(io.BytesIO):
    def take(self, layout):
        return struct.unpack(">" + layout, self.read(struct.calcsize(">" + layout)))

    def string(self, length="h"):
        return self.read(max(0, *self.take(length))).decode()

    def each(self, answer):
        return array([answer() for _ in range(*self.take("i"))])

    def partitions(self, layout, answer):
        return self.each(lambda: text(self.string()) + self.each(lambda: answer(*self.take(layout))))


class Connection(socketserver.BaseRequestHandler):
    def setup(self):
        self.server.connected.add(self)

    def finish(self):
        self.server.connected.remove(self)

    def handle(self):
        broker = self.server
        broker.connections += 1
        self.authenticated, self.transcript, self.salt = broker.mechanism is None, None, os.urandom(16)
        handlers = {FETCH: self.fetch, LIST_OFFSETS: self.list_offsets, METADATA: self.metadata}
        public = {API_VERSIONS: self.api_versions, SASL_HANDSHAKE: self.handshake, SASL_AUTHENTICATE: self.authenticate}
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(OSError):
            peer = broker.tls.wrap_socket(self.request, server_side=True) if broker.tls else self.request
            with peer, peer.makefile("rb") as stream:
                while size := stream.read(4):
                    request = Request(stream.read(*struct.unpack(">i", size)))
                    api, self.version, correlation = request.take("hhi")
                    request.string()
                    broker.requested.add(api)
                    handler = (public | handlers if self.authenticated else public).get(api)
                    if handler is None:
                        return
                    # Like a quota, the delay begins with the first fetch.
                    time.sleep(broker.delay if FETCH in broker.requested else 0)
                    peer.sendall(blob(pack("i", correlation) + handler(request)))

    def api_versions(self, _):
        return pack("h", UNSUPPORTED_VERSION if self.version else 0) + array([pack("hhh", api, 0, last) for api, last in SUPPORTED.items()])

    def metadata(self, request):
        if self.server.starting:
            # Until the controller has informed it, a broker with ZooKeeper knows neither brokers nor topics.
            topics = request.each(lambda: pack("h", UNKNOWN_TOPIC) + text(request.string()) + pack("?", False) + array([]))
            return pack("i", 0) + array([]) + text("scripted") + pack("i", -1) + topics
        only = array([pack("i", 1)])
        partitions = array([pack("hii", 0, number, 1) + only + only for number in range(len(self.server.logs))])
        brokers = array([pack("i", 1) + text("127.0.0.1") + pack("ih", self.server.advertised_port, -1)])
        topics = request.each(lambda: pack("h", 0) + text(request.string()) + pack("?", False) + partitions)
        return pack("i", 0) + brokers + text("scripted") + pack("i", 1) + topics

    def list_offsets(self, request):
        (committed,) = request.take("4xb")

        def answer(number, which):
            log = self.server.logs[number]
            return pack("ihqq", number, 0, -1, {-2: 0, -1: log.stable if committed else log.end}[which])

        return pack("i", 0) + request.partitions("iq", answer)

    def fetch(self, request):
        broker, (wait, committed), sizes = self.server, request.take("4xi8xb"), []

        def answer(number, offset, limit):
            log = broker.logs[number]
            stable, end = log.stable, log.end
            data = b"" if broker.withholds or broker.fetch_error else log.read(offset, stable if committed else end, min(limit, broker.fetch_bytes))
            sizes.append(len(data))
            aborted = array([pack("qq", producer, first) for producer, first, last in log.aborted if committed and last >= offset])
            return pack("ihqq", number, broker.fetch_error, end, stable) + aborted + blob(data)

        response = pack("i", 0) + request.partitions("iqi", answer)
        time.sleep(0 if any(sizes) else wait / 1000)
        return response

    def handshake(self, request):
        return pack("h", 0 if request.string() == self.server.mechanism else UNSUPPORTED_MECHANISM) + array([text(self.server.mechanism)])

    def authenticate(self, request):
        message = request.string("i")
        if self.server.mechanism == "PLAIN":
            self.authenticated = message == f"\0{USER}\0{PASSWORD}"
            reply = "" if self.authenticated else None
        else:
            reply = self.scram(message, "sha" + self.server.mechanism[-3:])
        if reply is None:
            # Quotes the request, so that tests see whether a password gets into an error message.
            return pack("h", AUTHENTICATION_FAILED) + text("invalid credentials: " + message.replace("\0", " ")) + blob(b"")
        return pack("hh", 0, -1) + blob(reply.encode())

    def scram(self, message, digest):
        """The server's side of RFC 5802."""
        if self.transcript is None:
            user, nonce = message.split(",", 3)[2:]
            challenge = f"{nonce}{self.salt.hex()},s={b64encode(self.salt).decode()},i=4096"
            self.transcript = f"{user},{nonce},{challenge}"
            return challenge if user == f"n={USER}" else None
        final, proof = message.rsplit(",p=", 1)
        signed, salted = f"{self.transcript},{final}".encode(), hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), self.salt, 4096)
        client_key, server_key = (hmac.digest(salted, name, digest) for name in (b"Client Key", b"Server Key"))
        signature = hmac.digest(hashlib.new(digest, client_key).digest(), signed, digest)
        self.authenticated = b64decode(proof) == bytes(a ^ b for a, b in zip(client_key, signature, strict=True))
        return "v=" + b64encode(hmac.digest(server_key, signed, digest)).decode() if self.authenticated else None


class ScriptedBroker(socketserver.ThreadingTCPServer):
    """Serves `logs` under any topic name."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Connection)
        self.port = self.server_address[1]
        self.address = f"127.0.0.1:{self.port}"
        self.allowed = [f"kafka://{self.address}"]
        self.connected = set()
        self.reset()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def reset(self):
        self.logs, self.advertised_port, self.tls, self.mechanism = [Log()], self.port, None, None
        self.fetch_bytes, self.fetch_error, self.withholds, self.starting = 1 << 30, 0, False, False
        self.connections, self.requested, self.delay = 0, set(), 0

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
