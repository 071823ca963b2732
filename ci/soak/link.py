"""A TCP proxy that delays both directions. It is a process of its own, so that the threads of the workloads do not add to the delay.

`python link.py LISTEN TARGET DELAY` reads further delays, in seconds, from its input, and exits at the end of it.
"""

import asyncio
import os
import subprocess
import sys
import threading
from contextlib import suppress


class Link:
    """Carries the connections that other nodes open to one node."""

    def __init__(self, address: str, delay: float) -> None:
        self.address, self.usual_delay = address, delay
        self.process: subprocess.Popen[bytes] | None = None

    def open(self, target: str) -> None:
        command = [sys.executable, "-I", __file__, self.address, target, str(self.usual_delay)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self.process.stdout and self.process.stdout.readline(), f"cannot listen on {self.address}"

    def set_delay(self, seconds: float) -> None:
        assert self.process and self.process.stdin
        self.process.stdin.write(f"{seconds}\n".encode())

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()
            self.process = None


class Proxy:
    def __init__(self, target: str, delay: float) -> None:
        self.target, self.delay = target, delay

    def follow_input(self) -> None:
        for line in sys.stdin:
            self.delay = float(line)
        os._exit(0)

    async def copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        now = asyncio.get_running_loop().time
        in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(256)

        async def receive() -> None:
            with suppress(OSError):
                while data := await source.read(1 << 16):
                    await in_flight.put((now() + self.delay, data))
            await in_flight.put((now() + self.delay, b""))

        receiver = asyncio.create_task(receive())
        with suppress(OSError):
            while True:
                due, data = await in_flight.get()
                await asyncio.sleep(due - now())
                if not data:
                    break
                target.write(data)
                await target.drain()
        receiver.cancel()
        target.close()

    async def connect(self, from_caller: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            from_node, to_node = await asyncio.open_connection(*self.target.split(":"))
            await asyncio.gather(self.copy(from_caller, to_node), self.copy(from_node, to_caller))
        to_caller.close()

    async def serve(self, address: str) -> None:
        host, port = address.split(":")
        server = await asyncio.start_server(self.connect, host, int(port))
        threading.Thread(target=self.follow_input, daemon=True).start()
        print("listening", flush=True)
        await server.serve_forever()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(Proxy(sys.argv[2], float(sys.argv[3])).serve(sys.argv[1]))
