"""Tableau's Hyper, without telemetry or logs. It has one worker thread per core. pip install tableauhyperapi"""

import pathlib
import time

import tableauhyperapi as hyper


class Hyper:
    """A server with a new database file."""

    def __init__(self, path: pathlib.Path) -> None:
        self.process = hyper.HyperProcess(hyper.Telemetry.DO_NOT_SEND_USAGE_DATA_TO_TABLEAU, parameters={"log_config": ""})
        self.connection = hyper.Connection(self.process.endpoint, str(path), hyper.CreateMode.CREATE_AND_REPLACE)

    def load(self, table: str, file: pathlib.Path | str) -> None:
        self.connection.execute_command(f"CREATE TABLE {table} AS (SELECT * FROM external({hyper.escape_string_literal(str(file))}))")

    def best_time(self, text: str, runs: int) -> float:
        """The seconds of a prepared query after a warm-up, or 0 if Hyper refuses it. Its rows are discarded."""
        times = []
        try:
            self.connection.execute_command(f"PREPARE measured AS {text}")
        except hyper.HyperException:
            return 0
        try:
            for _ in range(1 + runs):
                began = time.perf_counter()
                self.connection.execute_command("EXECUTE measured")
                times.append(time.perf_counter() - began)
            return min(times[1:])
        except hyper.HyperException:
            return 0
        finally:
            self.connection.execute_command("DEALLOCATE measured")

    def close(self) -> None:
        self.connection.close()
        self.process.close()
