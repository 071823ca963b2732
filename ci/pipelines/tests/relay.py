"""A relay in front of a leaf that can hold back one call or its reply, so that a test can fail a node at exactly that step."""

import io
import re
import socket
import struct
import threading
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness import HOST, free_port

SCHEMA = Path(__file__).resolve().parents[3] / "schema"
# Members of the union `Message` in Cap'n Proto's rpc.capnp.
CALL, RETURN = 2, 3
# See cluster/rpc/src/direct: the greeting of a channel, and three methods.
MAGIC, EXECUTE, RESOLVE, OPERATOR = b"STCH", 0, 11, 50
# Members of the union `Step` in statement.capnp, and the RPC methods that they replace.
STEPS = {10: "Transaction.prepare", 11: "Transaction.commit"}
# The same for `OperatorCall`.
OPERATOR_CALLS = {1: "Write.ingest", 4: "Write.apply"}


@cache
def method_id(name):
    """The ordinal and the interface ID of a method of leaf.capnp, such as `Write.apply`."""
    interface, method = name.split(".")
    ordinal = re.search(rf"^interface {interface} .*?^  {method} @(\d+)", (SCHEMA / "capnp/leaf.capnp").read_text(), re.M | re.S)
    generated = (SCHEMA / "src/generated/leaf_capnp.rs").read_text()
    type_id = re.search(rf"^pub mod {interface.lower()} .*?TYPE_ID: u64 = (0x\w+)", generated, re.M | re.S)
    return int(ordinal[1]), int(type_id[1], 16)


class Message:
    """A Cap'n Proto message. Reading raises struct.error at the end of the stream."""

    def __init__(self, stream):
        table = stream.read(4)
        count = struct.unpack("<I", table)[0] + 1
        table += stream.read(4 * (count | 1))
        sizes = struct.unpack_from(f"<{count}I", table, 4)
        self.segments = [len(table) + 8 * sum(sizes[:number]) for number in range(count)]
        self.bytes = table + stream.read(8 * sum(sizes))

    def unpack(self, layout, position):
        return struct.unpack_from(layout, self.bytes, position)

    def follow(self, pointer):
        """The position of an object, and the half of its pointer that has its size."""
        offset, size = self.unpack("<iI", pointer)
        is_far = offset & 3 == 2
        return self.follow(self.segments[size] + 8 * (offset >> 3)) if is_far else (pointer + 8 + 8 * (offset >> 2), size)

    def find(self, *path):
        """Follows the pointers with these indexes from the root."""
        position, size = self.follow(self.segments[0])
        for index in path:
            position, size = self.follow(position + 8 * ((size & 0xFFFF) + index))
        return position, size


def direct_methods(method, body):
    """The RPC methods that a direct call stands for."""
    if method == OPERATOR:
        call = Message(io.BytesIO(body))
        name = OPERATOR_CALLS.get(call.unpack("<H", call.find()[0])[0])
        return [method_id(name)] if name else []
    if method != EXECUTE:
        return [method_id("Leaf.resolveAll")] if method == RESOLVE else []
    request = Message(io.BytesIO(body))
    tag, size = request.find(1)
    count, data, pointers = request.unpack("<IHH", tag) if size else (0, 0, 0)
    steps = [request.unpack("<4xH", tag + 8 + 8 * (data + pointers) * number)[0] for number in range(count >> 2)]
    return [method_id(STEPS[step]) for step in steps if step in STEPS]


def read_rpc(stream, watched):
    """The bytes of a message, its question ID if it is of the watched kind, and the methods of a call."""
    message = Message(stream)
    if message.unpack("<H", message.find()[0])[0] != watched:
        return message.bytes, None, []
    question, ordinal, interface = message.unpack("<IH2xQ", message.find(0)[0])
    if watched == CALL and (ordinal, interface) == method_id("Leaf.direct"):
        (method,), (start, size) = message.unpack("<H", message.find(0, 1, 0)[0]), message.find(0, 1, 0, 0)
        return message.bytes, question, direct_methods(method, message.bytes[start : start + (size >> 3)])
    return message.bytes, question, [(ordinal, interface)]


def read_channel(stream, watched):
    """The same for a channel, which carries one call at a time."""
    header = stream.read(8)
    if header.startswith(MAGIC):
        header += stream.read(16)
        return header + stream.read(struct.unpack("<20xI", header)[0]), None, []
    length, tag = struct.unpack("<IH2x", header)
    body = stream.read(length)
    return header + body, 0, direct_methods(tag, body) if watched == CALL else []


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
            is_channel = caller.recv(len(MAGIC), socket.MSG_PEEK | socket.MSG_WAITALL) == MAGIC
            awaited, read = {}, read_channel if is_channel else read_rpc
            replies = threading.Thread(target=self.copy, args=[leaf, caller, RETURN, awaited, read], daemon=True)
            replies.start()
            self.copy(caller, leaf, CALL, awaited, read)
            replies.join()

    def copy(self, source, target, watched, awaited, read):
        with suppress(OSError, struct.error, IndexError), source.makefile("rb") as stream:
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                (frame, question, methods), point = read(stream, watched), self.breakpoint
                if watched == RETURN and question in awaited:
                    awaited.pop(question).hold(self)
                elif watched == CALL and point and point.method in methods and point.taken.acquire(blocking=False):
                    if point.when == "before":
                        point.hold(self)
                    else:
                        awaited[question] = point
                target.sendall(frame)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        with self.listener, suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
