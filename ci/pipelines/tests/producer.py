"""A seeded producer that treats its files as loggers, exporters and their housekeeping do."""

import gzip
import json
import os
import random
import shutil
import time


def value(key):
    return key * 7919 + 1_000_000


class Producer:
    """Writes the records `(id, value(id))` for the ids below `count`, each once."""

    def __init__(self, folder, seed, kind, caught_up):
        self.folder, self.random, self.kind, self.caught_up = folder, random.Random(seed), kind, caught_up
        self.count, self.generations, self.delivered, self.history, self.rest = 0, 0, [], [], b""
        self.header = b"v,id\n" if kind == "CSV" else b""
        (folder / "done").mkdir()
        self.log = self.open_log()

    def open_log(self):
        log = (self.folder / "app.log").open("ab", buffering=0)
        log.write(self.header)
        return log

    def records(self):
        keys = range(self.count, self.count + self.random.choice([1, 2, 5, 900]))
        self.count = keys.stop
        lines = (f"{value(key)},{key}" if self.kind == "CSV" else json.dumps({"id": key, "v": value(key)}) for key in keys)
        return "".join(f"{line}\n" for line in lines).encode()

    def write_part(self):
        text = self.rest + self.records()
        cut = len(text) - self.random.randrange(10)
        self.log.write(text[:cut])
        self.rest = text[cut:]

    def end_record(self):
        self.log.write(self.rest)
        self.rest = b""

    def append_and_close(self):
        with (self.folder / "jobs.log").open("ab") as file:
            file.write((b"" if file.tell() else self.header) + self.records())

    def shift(self):
        for number in range(self.generations, 0, -1):
            for suffix in ("", ".gz"):
                if (old := self.folder / f"app.log.{number}{suffix}").exists():
                    old.rename(self.folder / f"app.log.{number + 1}{suffix}")
        self.generations += 1

    def rotate_by_rename(self):
        self.shift()
        (self.folder / "app.log").rename(self.folder / "app.log.1")
        time.sleep(self.random.random() / 10)
        self.end_record()
        self.log.close()
        self.log = self.open_log()

    def rotate_by_copy(self):
        self.end_record()
        self.shift()
        self.random.choice([shutil.copy, shutil.copy2])(self.folder / "app.log", self.folder / "app.log.1")
        time.sleep(self.random.random() / 10)
        self.log.truncate(0)
        self.log.write(self.header)

    def compress(self):
        if (plain := self.folder / "app.log.1").exists():
            (self.folder / "app.log.1.gz").write_bytes(gzip.compress(plain.read_bytes()))
            plain.unlink()

    def put(self, name):
        (self.folder / "draft.tmp").write_bytes(self.header + self.records())
        (self.folder / "draft.tmp").rename(self.folder / name)

    def deliver(self):
        self.delivered.append(f"batch-{self.count}")
        self.put(self.delivered[-1])

    def move(self):
        if self.delivered:
            name = self.delivered.pop(0)
            if self.random.random() < 0.5:
                (self.folder / name).rename(self.folder / "done" / name)
            else:
                shutil.copy2(self.folder / name, self.folder / "done" / name)
                os.unlink(self.folder / name)

    def replace(self):
        """Overwrites an export once it has been loaded."""
        if not (self.folder / "export").exists() or self.caught_up(self.exported):
            self.exported = self.count
            if self.random.random() < 0.5:
                self.put("export")
            else:
                (self.folder / "export").write_bytes(self.header + self.records())

    def step(self):
        weights = {self.write_part: 20, self.append_and_close: 4, self.rotate_by_rename: 1, self.rotate_by_copy: 1}
        weights |= {self.compress: 1, self.deliver: 3, self.move: 2, self.replace: 2}
        (action,) = self.random.choices(list(weights), list(weights.values()))
        self.history.append((self.count, action.__name__))
        action()
        time.sleep(self.random.choice([0, 0, 0.05, 0.2, 0.6]))

    def close(self):
        self.end_record()
        self.log.close()
