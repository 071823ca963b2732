"""PostgreSQL servers on loopback. The user `postgres` needs no password, and all others log in with SCRAM."""

import glob
import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

from harness import HOST, environment, eventually, free_port

# The server refuses to run as root.
USER = "nobody" if os.getuid() == 0 else None


def system_programs():
    return Path(shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).resolve().parent


class PostgreSql:
    def __init__(self, data, programs):
        self.data, self.programs, self.port, self.process = Path(data), programs, free_port(), None
        self.options = [f"--host={HOST}", f"--port={self.port}", "--username=postgres"]
        self.owned = {"cwd": data, "user": USER, "env": {name: value for name, value in environment(data).items() if not name.startswith("PG")}}

    def run(self, program, *arguments, **options):
        return subprocess.run(
            [self.programs / program, *arguments], text=True, timeout=600, **self.owned, **{"check": True, "stdout": subprocess.PIPE, **options}
        )

    def sql(self, text):
        return self.run("psql", "-XAtq", "-vON_ERROR_STOP=1", *self.options, input=text).stdout

    def write(self, name, text):
        (self.data / name).write_text(text)
        (self.data / name).chmod(0o600)
        if USER:
            shutil.chown(self.data / name, USER)

    def start(self, *settings):
        settings = ["wal_level=logical", "timezone=UTC", "fsync=off", "unix_socket_directories=", *settings]
        command = [self.programs / "postgres", "-D", self.data, "-h", HOST, "-p", str(self.port), *(f"--{setting}" for setting in settings)]

        def is_ready():
            # After a crash, the server refuses to start until its last processes have gone.
            if self.process is None or self.process.poll() is not None:
                with (self.data / "log").open("ab") as log:
                    self.process = subprocess.Popen(command, stderr=log, **self.owned)
            return self.run("pg_isready", *self.options, check=False).returncode == 0

        eventually(is_ready)

    def stop(self, how=signal.SIGQUIT):
        """SIGINT shuts it down cleanly, and the default is a crash."""
        if self.process:
            with suppress(ProcessLookupError):
                self.process.send_signal(how)
            self.process.wait(timeout=60)


@contextmanager
def postgresql(programs=None, primary=None, settings=()):
    """A new server, or a standby of `primary`."""
    with tempfile.TemporaryDirectory() as data:
        if USER:
            shutil.chown(data, USER)
        server = PostgreSql(data, programs or system_programs())
        if primary:
            server.run("pg_basebackup", *primary.options, "--dbname=dbname=postgres", "-D", data, "-R", "--no-sync", "--checkpoint=fast")
        else:
            server.run("initdb", "-D", data, "--no-sync", "--no-locale", "-EUTF8", "-Upostgres", "-Atrust")
            server.write("pg_hba.conf", f"host all,replication postgres {HOST}/32 trust\nhost all all {HOST}/32 scram-sha-256\n")
        try:
            server.start(*settings)
            yield server
        finally:
            server.stop()
