"""A Kafka broker whose log a test writes: damage, huge gaps, stalls and unusual answers. It has no leader epochs."""

import gzip
import io
import socket
import socketserver
import struct
import threading
import time
from contextlib import suppress

(
    PRODUCE,
    FETCH,
    LIST_OFFSETS,
    METADATA,
    SASL_HANDSHAKE,
    API_VERSIONS,
    SASL_AUTHENTICATE,
) = 0, 1, 2, 3, 17, 18, 36
# Clients infer the record format from the version of PRODUCE.
SUPPORTED = {
    PRODUCE: 3,
    FETCH: 4,
    LIST_OFFSETS: 2,
    METADATA: 4,
    SASL_HANDSHAKE: 1,
    API_VERSIONS: 0,
    SASL_AUTHENTICATE: 0,
}
OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC, UNSUPPORTED_VERSION, AUTHENTICATION_FAILED = (
    1,
    3,
    35,
    58,
)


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
        self.end, self.batches = 0, []

    def append(self, values, corrupt=False, compress=False):
        """Appends a record batch. None is a tombstone, and `...` a record that compaction removed."""
        kept = [
            (delta, value) for delta, value in enumerate(values) if value is not ...
        ]
        records = [
            varbytes(
                bytes(2) + varint(delta) + varbytes(None) + varbytes(value) + varint(0)
            )
            for delta, value in kept
        ]
        body = b"".join(records)
        checked = pack("hi16xq6xi", compress, len(values) - 1, -1, len(records)) + (
            gzip.compress(body) if compress else body
        )
        self.batches.append(
            (
                self.end + len(values),
                pack("q", self.end)
                + blob(pack("4xbI", 2, checksum(checked) ^ corrupt) + checked),
            )
        )
        self.end += len(values)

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
        return self.each(
            lambda: text(self.string()) + self.each(lambda: answer(*self.take(layout)))
        )


class Connection(socketserver.BaseRequestHandler):
    def setup(self):
        self.server.connected.add(self)

    def finish(self):
        self.server.connected.remove(self)

    def handle(self):
        broker = self.server
        broker.connections += 1
        handlers = {
            FETCH: self.fetch,
            LIST_OFFSETS: self.list_offsets,
            METADATA: self.metadata,
        }
        handlers |= {
            API_VERSIONS: self.api_versions,
            SASL_HANDSHAKE: self.handshake,
            SASL_AUTHENTICATE: self.authenticate,
        }
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(OSError), self.request.makefile("rb") as stream:
            while size := stream.read(4):
                request = Request(stream.read(*struct.unpack(">i", size)))
                api, self.version, correlation = request.take("hhi")
                request.string()
                broker.requested.add(api)
                # Like a quota, the delay begins with the first fetch.
                time.sleep(broker.delay if FETCH in broker.requested else 0)
                self.request.sendall(
                    blob(pack("i", correlation) + handlers[api](request))
                )

    def api_versions(self, _):
        return pack("h", UNSUPPORTED_VERSION if self.version else 0) + array(
            [pack("hhh", api, 0, last) for api, last in SUPPORTED.items()]
        )

    def metadata(self, request):
        if self.server.starting:
            # Until the controller has informed it, a broker with ZooKeeper knows neither brokers nor topics.
            topics = request.each(
                lambda: (
                    pack("h", UNKNOWN_TOPIC)
                    + text(request.string())
                    + pack("?", False)
                    + array([])
                )
            )
            return pack("i", 0) + array([]) + text("scripted") + pack("i", -1) + topics
        only = array([pack("i", 1)])
        partitions = array(
            [
                pack("hii", 0, number, 1) + only + only
                for number in range(len(self.server.logs))
            ]
        )
        brokers = array(
            [
                pack("i", 1)
                + text(self.server.advertised_host)
                + pack("ih", self.server.advertised_port, -1)
            ]
        )
        topics = request.each(
            lambda: (
                pack("h", 0) + text(request.string()) + pack("?", False) + partitions
            )
        )
        return pack("i", 0) + brokers + text("scripted") + pack("i", 1) + topics

    def list_offsets(self, request):
        request.take("5x")

        def answer(number, which):
            log = self.server.logs[number]
            return pack("ihqq", number, 0, -1, {-2: 0, -1: log.end}[which])

        return pack("i", 0) + request.partitions("iq", answer)

    def fetch(self, request):
        broker, (wait,), sizes = self.server, request.take("4xi9x"), []

        def answer(number, offset, limit):
            log = broker.logs[number]
            end = log.end
            data = (
                b""
                if broker.withholds or broker.fetch_error
                else log.read(offset, end, min(limit, broker.fetch_bytes))
            )
            sizes.append(len(data))
            return (
                pack("ihqq", number, broker.fetch_error, end, end)
                + array([])
                + blob(data)
            )

        response = pack("i", 0) + request.partitions("iqi", answer)
        time.sleep(0 if any(sizes) else wait / 1000)
        return response

    def handshake(self, request):
        return pack("h", 0) + array([text(request.string())])

    def authenticate(self, request):
        """Refuses and quotes the login, so that tests see whether a secret gets into an error message."""
        return (
            pack("h", AUTHENTICATION_FAILED)
            + text("invalid credentials: " + request.string("i").replace("\0", " "))
            + blob(b"")
        )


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
        self.logs, self.advertised_host, self.advertised_port = (
            [Log()],
            "127.0.0.1",
            self.port,
        )
        self.fetch_bytes, self.fetch_error, self.withholds, self.starting = (
            1 << 30,
            0,
            False,
            False,
        )
        self.connections, self.requested, self.delay = 0, set(), 0

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
