"""A connection that checks queries against their results without the rewrite, and reports their use of states."""

import math
import re
from collections import Counter

from harness import eventually
from pymysql.cursors import DictCursor

# A killed process loses nothing without fsync.
SMALL = {"STOA_SEGMENT_ROWS": "1000", "STOA_FLUSH_ROWS": "700", "STOA_PARTITIONS": "2", "STOA_FSYNC": "0", "STOA_FAILOVER_REFUSED": "0.3"}
SEGMENTS = re.compile(r"segments: (?P<states>\d+) from states, (?P<corrected>\d+) corrected, (?P<scanned>\d+) scanned")


def assert_same(found, expected, context, tolerance=1e-7):
    """Compares rows in any order. The tolerance applies only where a float is expected."""

    def same(a, b):
        return math.isclose(a, b, rel_tol=1e-9, abs_tol=tolerance) if isinstance(b, float) and a is not None else a == b

    found, expected = (sorted(rows, key=lambda row: [(value is None, value) for value in row]) for rows in (found, expected))
    different = [(a, b) for a, b in zip(found, expected, strict=False) if len(a) != len(b) or not all(map(same, a, b, strict=True))]
    assert not different and len(found) == len(expected), f"{context}\n{len(found)} rows, expected {len(expected)}: {different[:3]}"


class Session:
    def __init__(self, stoa, database="stoa", **options):
        self.connection = stoa.server.connect(database, ssl_disabled=True, **options)

    def close(self):
        self.connection.close()

    def sql(self, *statements):
        """Returns the rows of the last statement."""
        with self.connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
            return list(cursor.fetchall())

    def records(self, query):
        with self.connection.cursor(DictCursor) as cursor:
            cursor.execute(query)
            return [{name.lower(): value for name, value in row.items()} for row in cursor]

    def without_rewrite(self, query):
        try:
            return self.sql("SET disabled_optimizers = 'materialized_views'", query)
        finally:
            self.sql("SET disabled_optimizers = ''")

    def compared(self, query):
        """The rows of a query, which must not depend on the rewrite."""
        rows = self.sql(query)
        assert_same(rows, self.without_rewrite(query), query)
        return rows

    def profile(self, query):
        return "\n".join(str(row[0]) for row in self.sql(f"EXPLAIN ANALYZE {query}"))

    def usage(self, query):
        """The numbers of segments under "states", "corrected" and "scanned", without zeros."""
        profile = self.profile(query)
        # The fallback to a scan would hide errors in reading and correcting states.
        assert "states not used" not in profile, f"{query}\n{profile}"
        matches = SEGMENTS.finditer(profile)
        return sum((Counter({kind: int(count) for kind, count in match.groupdict().items()}) for match in matches), Counter())

    def from_states(self, query):
        """Like `compared`, and the query must use states."""
        rows, usage = self.compared(query), self.usage(query)
        assert usage["states"] or usage["corrected"], f"{query}\n{self.profile(query)}"
        return rows

    def status(self, view):
        (row,) = self.records(f"SELECT * FROM information_schema.materialized_views WHERE view_schema = database() AND view_name = '{view}'")
        return row

    def wait_for_states(self, query):
        """Waits until the query scans no segment. It must be correct meanwhile."""

        def is_covered():
            self.compared(query)
            usage = self.usage(query)
            return bool(usage and not usage["scanned"]) or usage

        eventually(is_covered)
