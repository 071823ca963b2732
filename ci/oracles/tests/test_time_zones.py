"""Time functions around daylight saving changes, each against the system that it comes from, and the zones of stored expressions."""

import random
import subprocess

import pytest

ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe", "America/Sao_Paulo"]
CHANGES = ["2024-03-31 01:00", "2024-10-27 01:00", "2024-03-10 07:00", "2024-11-03 06:00", "2024-04-06 15:00", "2018-11-04 03:00"]
SPANS = ["24 hours", "1 day", "90 minutes", "1 month", "1 day 2 hours", "-1 month 1 day", "-25 hours", "7 months -3 hours"]
UNITS = ["minute", "hour", "day", "week", "month", "year"]
FORMS = {
    "instant": [
        "({instant} + {span})", "({instant} - {span})", "({span} + {instant})", "date_trunc({unit}, {instant})",
        "date_trunc({unit}, {instant}, {zone})", "({local} AT TIME ZONE {zone})", "CAST({local} AS TIMESTAMPTZ)",
        "date_bin(INTERVAL '50 minutes', {instant}, TIMESTAMPTZ '2001-01-01')", "greatest({instant}, {local})", "coalesce({instant}, {local})",
        "CASE WHEN {instant} < {local} THEN {instant} ELSE {local} END", "to_timestamp(extract(epoch FROM {instant}))",
        "make_timestamptz(2024, 10, 27, id % 24, 30, 0)", "make_timestamptz(2024, 3, 10, id % 24, 30, 0, {zone})",
    ],
    "local": [
        "({instant} AT TIME ZONE {zone})", "CAST({instant} AS TIMESTAMP)", "({local} + {span})", "timezone({zone}, {instant})",
        "CAST(CAST({instant} AS DATE) AS TIMESTAMP)",
    ],
    "span": ["span", "({instant} - t)", *(f"INTERVAL '{span}'" for span in SPANS)],
    "result": [
        "{instant} AT TIME ZONE 'UTC'", "{local}", "to_char({instant}, 'YYYY-MM-DD HH24:MI OF')", "{instant} <= {local}",
        "CAST(extract(hour FROM {instant}) AS INT)", "CAST(extract(epoch FROM {instant} - {instant}) AS BIGINT)",
    ],
    "unit": [f"'{unit}'" for unit in UNITS],
    "zone": [f"'{zone}'" for zone in ZONES],
}
COLUMNS = {"instant": "t", "local": "wall", "span": "span"}
FIELDS = "year quarter month week day hour minute second dow isodow doy decade century millennium epoch julian timezone timezone_hour timezone_minute"
POSTGRES = [
    *(f"CAST(floor(extract({field} FROM t) * 7) AS BIGINT)" for field in FIELDS.split()),
    *(f"({instant}) AT TIME ZONE 'UTC'" for instant in [
        "t + TIME '01:30'", "t - TIME '01:30'", "date_bin('90 minutes', t, '2001-01-01 00:00+02')", "min(t) OVER (ORDER BY id ROWS 1 PRECEDING)",
        "lag(t) OVER (ORDER BY id)", "'2024-11-03 05:00+02'", "greatest(t, {text})", "nullif(t, {text})", "t + INTERVAL '200 years'",
    ]),
    *(f"count(*) OVER (ORDER BY t {order} RANGE BETWEEN INTERVAL '{span}' PRECEDING AND INTERVAL '{span}' FOLLOWING)"
      for span in ("1 day", "24 hours", "7 months 1 hour") for order in ("ASC", "DESC")),
    "date(t)", "CAST(t AS TIME)", "to_char(t, 'HH24 TZH:TZM')",
    *(f"to_char(age(t + INTERVAL '5 hours', {start}), 'MM DD HH24 MI')" for start in ("u", "{text}")),
    "t < {text}", "u = {text}", "u IN ({text}, t)", "t BETWEEN {text} AND u", "t IN (SELECT {text} FROM e)", "CASE u WHEN {text} THEN 1 END",
    "CAST(extract(epoch FROM t - {text}) AS BIGINT)", "(t, u) OVERLAPS (u - INTERVAL '40 minutes', u)",
]
DUCKDB = [
    *(f"{name}(t)" for name in "year month day hour minute dayname monthname dayofyear weekofyear isoyear last_day epoch epoch_ms epoch_us".split()),
    *(f"date_diff('{unit}', t, {end})" for unit in ("millisecond", "second", "minute", "month", "year") for end in ("u", "{text}")),
    *(f"date_sub('{unit}', t, u)" for unit in ("second", "minute", "hour")),
    "date_diff(CASE WHEN id % 2 = 0 THEN 'minute' ELSE 'month' END, t, u)", "strftime(t, '%Y-%m-%d %H:%M %z %Z')", "epoch({text})",
    "strftime(t, CASE WHEN id % 2 = 0 THEN '%H%z' ELSE 'plain' END)", "epoch(strptime(s, '%Y-%m-%d %H:%M:%S%z'))",
    "epoch(try_strptime(wall || ' Asia/Tokyo', '%Y-%m-%d %H:%M:%S %Z'))", "epoch(median(t) OVER (ORDER BY id ROWS 2 PRECEDING))",
]
MARIADB = [
    *(f"{name}(t)" for name in """date time year quarter month week day hour minute second dayname monthname dayofweek weekday dayofyear weekofyear
      yearweek last_day to_days to_seconds time_to_sec unix_timestamp timestamp""".split()),
    "timestampdiff(MINUTE, t, u)", "datediff(t, u)", "timediff(t, u)", "t + INTERVAL 1 HOUR", "t - INTERVAL 1 DAY", "addtime(t, '01:00')", "t + 0",
    "date_format(t, '%d %H:%i')", "extract(DAY_MINUTE FROM t)", "convert_tz(t, '+01:00', '+03:00')", "from_unixtime(unix_timestamp(t))",
]


class Expressions:
    """Fills each placeholder of a form with a new random expression."""

    def __init__(self, rng: random.Random, depth: int) -> None:
        self.rng, self.depth = rng, depth

    def __getitem__(self, kind: str) -> str:
        if self.depth <= 0 and kind in COLUMNS:
            return COLUMNS[kind]
        return self.rng.choice(FORMS[kind]).format_map(Expressions(self.rng, self.depth - 1))


def table(rng: random.Random) -> str:
    times = [(change, minutes) for change in CHANGES for minutes in (-1470, -1410, -90, -30, 0, 30, 90, 1410, 1470)]
    rows = (
        f"({i}, TIMESTAMPTZ '{change}+00' + INTERVAL '{minutes} minutes', TIMESTAMP '{change}' + INTERVAL '{minutes + 60} minutes', "
        f"'{rng.choice(SPANS)}')" for i, (change, minutes) in enumerate(times)
    )
    return f"(VALUES {', '.join(rows)}) v(id, t, wall, span)"


def prepare(zone, *sessions):
    """`u` is 40 minutes after `t`, and `s` is `u` as a string with an offset."""
    later = "t + INTERVAL '40 minutes'"
    for session in sessions:
        session.rows("CREATE TABLE e (id INT, t TIMESTAMPTZ, wall TIMESTAMP, span INTERVAL, u TIMESTAMPTZ, s TEXT)")
        text = f"CAST(({later}) AT TIME ZONE 'Asia/Tokyo' AS TEXT) || '+09'"
        session.rows(f"INSERT INTO e SELECT id, t, wall, CAST(span AS INTERVAL), {later}, {text} FROM {table(random.Random(1))}")
        session.rows(f"SET TIME ZONE '{zone}'")


def differences(stoa, oracle, expressions, source="e ORDER BY id"):
    found = []
    for expression in expressions:
        query = f"SELECT {expression} FROM {source}"
        own, expected = stoa.attempt(query.format(text="s")), oracle.rows(query.format(text="CAST(s AS TIMESTAMPTZ)"))
        if own != expected:
            found.append((query, own if isinstance(own, str) else [(a, b) for a, b in zip(own, expected, strict=False) if a != b][:1]))
    return found


@pytest.mark.parametrize("zone", ZONES)
def test_postgres(stoa, postgres, zone):
    prepare(zone, stoa, postgres)
    rng = random.Random(zone)
    found = differences(stoa, postgres, POSTGRES + [Expressions(rng, rng.randint(2, 4))["result"] for _ in range(30)])
    for step in ("span", "-span", "INTERVAL '1 day'", "INTERVAL '1 hour'", "INTERVAL '1 month'"):
        series = f"(SELECT * FROM e WHERE extract(month FROM span) IN (0, 1)) e, generate_series(t, t + {step} * 4, {step}) g(x) ORDER BY 1, 2"
        found += differences(stoa, postgres, ["id, x AT TIME ZONE 'UTC'"], series)
    assert not found


@pytest.mark.parametrize("zone", ZONES)
def test_duckdb(stoa, duck, zone):
    prepare(zone, stoa, duck)
    assert not differences(stoa, duck, DUCKDB)


def run_script(server, database, script):
    command = ["mariadb", "--no-defaults", *server.arguments(), "--skip-column-names", database]
    return subprocess.run(command, input=script, stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout


def test_mariadb(stoa_mysql, mariadb):
    zone = "America/New_York"
    run_script(mariadb, "mysql", subprocess.check_output(["mariadb-tzinfo-to-sql", f"/usr/share/zoneinfo/{zone}", zone], text=True))
    times = [f"TIMESTAMP '{change}:00' + INTERVAL {minutes} MINUTE" for change in CHANGES[2:4] for minutes in (-150, -90, -30, 0, 30, 1410)]
    rows = ", ".join(f"({at}, {time}, {time} + INTERVAL 40 MINUTE)" for at, time in enumerate(times))
    script = f"CREATE TABLE e (id INT, t TIMESTAMP NULL, u TIMESTAMP NULL); INSERT INTO e VALUES {rows}; SET time_zone = '{zone}';"
    script += "".join(f'SELECT "{expression}", {expression} FROM e ORDER BY id;' for expression in MARIADB)
    for server in (stoa_mysql, mariadb):
        server.sql("CREATE DATABASE zones")
    assert run_script(stoa_mysql, "zones", script).splitlines() == run_script(mariadb, "zones", script).splitlines()


def test_a_dump_keeps_the_zone(stoa_mysql):
    for database in ("dumped", "restored"):
        stoa_mysql.sql(f"CREATE DATABASE {database}")
    run_script(stoa_mysql, "dumped", """SET time_zone = 'Asia/Tokyo';
        CREATE TABLE g (t TIMESTAMP CHECK (t >= '2024-01-01'), day DATE AS (date(t)), n BIGINT DEFAULT (unix_timestamp('2024-01-01')));
        INSERT INTO g (t) VALUES ('2024-01-01 01:00')""")
    run_script(stoa_mysql, "restored", subprocess.check_output(["mariadb-dump", "--no-defaults", *stoa_mysql.arguments(), "dumped"], text=True))
    rows = run_script(stoa_mysql, "restored", "INSERT INTO g (t) VALUES ('2023-12-31 15:00'); SELECT DISTINCT day, n FROM g")
    assert rows == "2024-01-01\t1704034800\n"
