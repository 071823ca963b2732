"""A relay in front of a leaf that can hold back one call or its reply, so that a test can fail a node at exactly that step."""

import re
import socket
import struct
import threading
from contextlib import suppress
from pathlib import Path

from harness import HOST, free_port

SCHEMA = Path(__file__).resolve().parents[3] / "schema"
# Members of the union `Message` in Cap'n Proto's rpc.capnp.
CALL, RETURN = 2, 3


def method_id(name):
    """The ordinal and the interface ID of a method of leaf.capnp, such as `Write.apply`."""
    interface, method = name.split(".")
    ordinal = re.search(rf"^interface {interface} .*?^  {method} @(\d+)", (SCHEMA / "capnp/leaf.capnp").read_text(), re.M | re.S)
    generated = (SCHEMA / "src/generated/leaf_capnp.rs").read_text()
    type_id = re.search(rf"^pub mod {interface.lower()} .*?TYPE_ID: u64 = (0x\w+)", generated, re.M | re.S)
    return int(ordinal[1]), int(type_id[1], 16)


def read_frame(stream):
    """The segment table and the segments of a message. Raises struct.error at the end of the stream."""
    table = stream.read(4)
    count = struct.unpack("<I", table)[0] + 1
    table += stream.read(4 * (count | 1))
    return table, stream.read(8 * sum(struct.unpack_from(f"<{count}I", table, 4)))


def follow(body, pointer):
    """The position of a struct in the same segment."""
    return pointer + 8 + 8 * (struct.unpack_from("<i", body, pointer)[0] >> 2)


def parse(body):
    """The kind of a message, its question ID, and the method of a call."""
    root = follow(body, 0)
    if body[0] & 3 or body[root] not in (CALL, RETURN) or body[root + 8] & 3:
        return None, None, None
    question, ordinal, interface = struct.unpack_from("<IH2xQ", body, follow(body, root + 8))
    return body[root], question, (ordinal, interface)


class Breakpoint:
    """Holds the first call of a method ("before") or its reply ("after") until `released` is set."""

    def __init__(self, when, method):
        self.when, self.method, self.relay = when, method_id(method), None
        self.taken, self.reached, self.released = threading.Lock(), threading.Event(), threading.Event()

    def hold(self, relay):
        self.relay = relay
        self.reached.set()
        self.released.wait()


class Relay:
    def __init__(self, leaf):
        self.leaf, self.breakpoint = leaf, None
        self.listener = socket.create_server((HOST, free_port()))
        self.address = f"{HOST}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def serve(self, caller):
        with suppress(OSError), caller, socket.create_connection(self.leaf.address.split(":")) as leaf:
            awaited = {}
            replies = threading.Thread(target=self.copy, args=[leaf, caller, RETURN, awaited], daemon=True)
            replies.start()
            self.copy(caller, leaf, CALL, awaited)
            replies.join()

    def copy(self, source, target, watched, awaited):
        with suppress(OSError, struct.error, IndexError), source.makefile("rb") as stream:
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                table, body = read_frame(stream)
                (kind, question, method), point = parse(body), self.breakpoint
                if kind == watched == RETURN and question in awaited:
                    awaited.pop(question).hold(self)
                elif kind == watched == CALL and point and point.method == method and point.taken.acquire(blocking=False):
                    if point.when == "before":
                        point.hold(self)
                    else:
                        awaited[question] = point
                target.sendall(table + body)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        with self.listener, suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
