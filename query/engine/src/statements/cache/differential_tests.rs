//! Random sequences of same-shaped statements give the same results and errors with the plan cache on and off.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use stoa_columnstore::Options;
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_plan::{DataType, Literal, Value};
use stoa_sql::Shape;

use crate::{Embedded, Error, Outcome, Session};

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, i TINYINT, b BIGINT, w BIGINT UNSIGNED, d DECIMAL(9,2), r FLOAT, f DOUBLE,
        s TEXT, u UUID, day DATE, ts TIMESTAMP, tz TIMESTAMPTZ, tm TIME, ok BOOLEAN, x BLOB, j JSON,
        ci TEXT COLLATE utf8mb4_general_ci DEFAULT 'Junk ');
    INSERT INTO t (id, i, b, w, d, r, f, s, u, day, ts, tz, tm, ok, x, j) VALUES
    (0, 0, 0, 0, 0, 0, 0, '7', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '2024-01-02', '2024-01-02', '2024-01-02', '10:00', false, '7', '7'),
    (1, 1, 1, 1, 1.5, 0.1, 0.1, '100', NULL, '2024-01-03', '2024-01-02 10:00', '2024-01-02 08:00', '00:00', true, '', '1.50'),
    (2, -5, -5, 7, -5, -5, 2.5, '1.50', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
    (7, 2, 9007199254740993, 18446744073709551615, 2.5, 2, 9007199254740992, '-5', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)";

const NUMBERS: &str =
    "0|0|1|2|5|7|007|50|128|0.0|0.1|1.5|1.50|2.5|2.|1.005|0e0|1e0|10e-1|19724|9007199254740993|9223372036854775808";

const STRINGS: &str = r"'7'|'50'|'1.50'|' 1'|'-5'|''|'junk'|'true'|'it''s'|'a\b'|'a\\b'|'NaN'";

const TIMES: &str =
    "'2024-01-02'|'2024-1-3'|'2024-01-02 10:00:00'|'2024-01-02 10:00:00+02'|'2024-01-02 10:00:00.4'|'10:00:00'|'2024-02-30'";

const UUIDS: &str =
    "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'|'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'|'a0eebc999c0b4ef8bb6d6bb9bd380a11'";

const ZONES: &str = "UTC|UTC|+02:00|America/New_York";

/// Columns, the literals that suit them, and prefixes of these.
const COLUMNS: [(&str, &str, &str); 5] = [
    ("id|i|b|w|d|r|f|ok", NUMBERS, "||-|-|- -"),
    ("s|j", NUMBERS, "|-"),
    ("s|ci|ci|x|ok|b|d", STRINGS, "||-|VARCHAR(1) "),
    ("day|ts|tz|tm", TIMES, "||DATE |TIMESTAMP |TIMESTAMP(0) |TIMESTAMPTZ "),
    ("u", UUIDS, "||UUID "),
];

/// `#` is a column, `~` a comparison and `?` a value.
const STATEMENTS: [&str; 22] = [
    "SELECT id, # FROM t WHERE # = ?",
    "SELECT id FROM t WHERE # ~ ?",
    "SELECT count(*) FROM t WHERE ? ~ #",
    "SELECT id FROM t WHERE # BETWEEN ? AND ?",
    "SELECT id FROM t WHERE # = ? OR # = (?)",
    "SELECT l.id FROM t l JOIN t m ON l.id = m.id AND m.# = ?",
    "SELECT (SELECT count(*) FROM t WHERE # ~ ?)",
    "SELECT ? FROM t WHERE id = 1",
    "SELECT id FROM t WHERE # IN (?, ?)",
    "SELECT id FROM t WHERE # NOT IN (?, ?) AND id < 7",
    "SELECT id FROM t WHERE ? BETWEEN # AND coalesce(#, #)",
    "SELECT id, # FROM t WHERE # ~ ? FOR UPDATE",
    "SELECT id FROM t WHERE # ~ ? ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED",
    "/* trace */ SELECT id FROM t /* it's */ WHERE # ~ ?; -- end",
    "UPDATE t SET # = ? WHERE id = 1 RETURNING #",
    "UPDATE t SET # = # + ? WHERE id = 1 RETURNING #",
    "UPDATE t SET s = ? * # WHERE id = 1 RETURNING s",
    "DELETE FROM t WHERE # ~ ? RETURNING id",
    "INSERT INTO t (id, #) VALUES (8, ?), (9, ?) RETURNING #",
    "INSERT INTO t (id, #) VALUES (8 + 1, ?) RETURNING #",
    "INSERT INTO t (id, #) VALUES (1, ?) ON DUPLICATE KEY UPDATE # = ? RETURNING #",
    "MERGE INTO t USING (VALUES (1)) m(k) ON id = k AND # ~ ? WHEN MATCHED THEN UPDATE SET # = ? RETURNING #",
];

/// `STOA_PLAN_CACHE_SEED` selects other statements.
fn seed() -> u64 {
    std::env::var("STOA_PLAN_CACHE_SEED").map_or(1, |seed| seed.parse().unwrap())
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn pick<'a>(&mut self, choices: &'a str) -> &'a str {
        choices.split('|').nth(self.below(choices.split('|').count())).unwrap()
    }

    fn literal(&mut self, suitable: &'static str) -> &'static str {
        let choices = [NUMBERS, STRINGS, TIMES].get(self.below(12)).copied();
        self.pick(choices.unwrap_or(suitable))
    }

    fn parameter(&mut self, suitable: &'static str) -> Literal {
        let typed = [
            (DataType::Null, Value::Null),
            (DataType::Bool, Value::Bool(true)),
            (DataType::Int64, Value::Int(-5)),
            (DataType::Int64, Value::Int(i64::MIN)),
            (DataType::Int8, Value::Int(2)),
            (DataType::UInt64, Value::UInt(1)),
            (DataType::Float32, Value::Float(f64::from(0.1f32))),
            (DataType::Float64, Value::Float(-0.0)),
            (DataType::Float64, Value::Float(f64::NAN)),
            (DataType::Decimal { precision: 9, scale: 2 }, Value::Decimal(-500)),
            (DataType::Decimal { precision: 1, scale: 0 }, Value::Decimal(2)),
            (DataType::Date, Value::Int(19_724)),
            (DataType::Timestamp, Value::Int(1_704_189_600_000_000)),
            (DataType::Time, Value::Int(0)),
            (DataType::Binary, Value::Bytes(b"7".to_vec())),
        ];
        match typed.get(self.below(2 * typed.len())).cloned() {
            Some((ty, value)) => Literal { ty, value },
            None => Shape::of(&format!("SELECT {}", self.literal(suitable).trim_end_matches('.'))).literals()[0].clone(),
        }
    }
}

/// Sessions with and without the plan cache, on one database.
fn sessions(folder: &tempfile::TempDir) -> (Session, Session) {
    let cached =
        Session::new(Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap()));
    run(&cached, TABLE, &[]).unwrap();
    let uncached = Session::new(cached.store());
    run(&uncached, "SET plan_cache = OFF", &[]).unwrap();
    (cached, uncached)
}

/// The names and types of the columns and the sorted rows, or the error.
fn run(session: &Session, sql: &str, values: &[Literal]) -> Result<Vec<String>, String> {
    let (mut lines, cancel, progress) = (vec![], CancelToken::default(), Progress::default());
    let row = |batch: &RecordBatch, row| {
        batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap() + "|").collect()
    };
    let mut each = |outcome| {
        if let Outcome::Rows { schema, batches } = outcome {
            lines.extend(
                schema.fields().iter().map(|field| format!("{} {} {}", field.name(), field.data_type(), field.is_nullable())),
            );
            lines.extend(batches.iter().flat_map(|batch| (0..batch.num_rows()).map(|at| -> String { row(batch, at) })));
        }
        Ok::<(), Error>(())
    };
    let ran = match values {
        [] => session.run(sql, &cancel, &progress, &mut each),
        _ => session.prepare(sql).and_then(|prepared| session.run_prepared(&prepared, values, &cancel, &progress, &mut each)),
    };
    lines.sort();
    ran.map(|()| lines).map_err(|error| error.to_string())
}

/// Whether the cache has the statement.
fn is_cached(session: &Session, sql: &str, values: &[Literal]) -> bool {
    Shape::of(sql)
        .with_values(values)
        .is_some_and(|shape| session.writes().queries().cached(&shape, shape.literals(), None).is_some())
}

fn run_and_roll_back(session: &Session, sql: &str, values: &[Literal]) -> Result<Vec<String>, String> {
    run(session, "BEGIN", &[]).unwrap();
    let result = run(session, sql, values);
    run(session, "ROLLBACK", &[]).unwrap();
    result
}

/// Repeats the first item of an IN list, which is the first value of its statement.
fn lengthen_list(sql: &mut String, values: &mut Vec<Literal>, times: usize) {
    let Some((before, items)) = sql.split_once(" IN (") else { return };
    *sql = format!("{before} IN ({}{items}", items.split_inclusive(", ").next().unwrap().repeat(times));
    values.splice(..0, values.first().map_or(vec![], |first| vec![first.clone(); times]));
}

#[test]
fn the_cache_changes_no_result_and_no_error() {
    let folder = tempfile::tempdir().unwrap();
    let ((cached, uncached), mut random) = (sessions(&folder), Random(seed()));
    let (mut hits, mut wrong) = ([0; STATEMENTS.len()], vec![]);
    for at in (0..STATEMENTS.len()).cycle().take(12 * STATEMENTS.len()) {
        let (columns, suitable, prefixes) = COLUMNS[random.below(COLUMNS.len() + 2).saturating_sub(2)];
        let template = STATEMENTS[at].replace('#', random.pick(columns)).replace('~', random.pick("=|<|<=|>|>="));
        let template =
            random.pick("|/* dialect: mysql */").to_owned() + &template.replace('?', &format!("{}?", random.pick(prefixes)));
        let is_query = STATEMENTS[at].contains("SELECT");
        let zone = format!("SET TIME ZONE '{}'", random.pick(ZONES));
        [&cached, &uncached].into_iter().for_each(|session| drop(run(session, &zone, &[]).unwrap()));
        for turn in 0..8 {
            let (mut sql, mut values, is_prepared) = (template.clone(), vec![], random.below(3) == 0);
            for _ in template.matches('?') {
                if is_prepared {
                    values.push(random.parameter(suitable));
                } else {
                    sql = sql.replacen('?', random.literal(suitable), 1);
                }
            }
            lengthen_list(&mut sql, &mut values, 2 - turn % 3);
            hits[at] += usize::from(is_cached(&cached, &sql, &values));
            // Point lookups run outside of transactions only.
            let run = if is_query { run } else { run_and_roll_back };
            let [found, expected] = [&cached, &uncached].map(|session| run(session, &sql, &values));
            wrong.extend((found != expected).then(|| format!("{sql} with {values:?} after {zone}: {found:?}, not {expected:?}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(hits.iter().all(|hits| *hits > 0) && hits[0] >= 15, "{hits:?}");
}

/// `#` is a column, `~` a comparison and `?` a value of the session.
const SESSION_STATEMENTS: [&str; 15] = [
    "SELECT id FROM t WHERE # ~ ?",
    "SELECT id FROM t WHERE ? ~ # FOR UPDATE",
    "SELECT id FROM t WHERE # BETWEEN ? AND ? OR # IN (?, ?)",
    "SELECT id FROM t WHERE ? BETWEEN # AND coalesce(#, #)",
    "SELECT ?",
    "SELECT ? AS v, id FROM t WHERE v IS NOT NULL ORDER BY v, id",
    "SELECT ? AS v, concat(v, '!'), v = 'JUNK' FROM t",
    "SELECT ? UNION ALL SELECT # FROM t",
    "SELECT id, # - ?, coalesce(#, ?) FROM t",
    "SELECT id FROM (SELECT id, # AS c FROM t) x WHERE c ~ ?",
    "SELECT l.id FROM t l JOIN t m ON l.id = m.id AND m.# ~ ?",
    "SELECT count(*), max(CASE WHEN id > 99 THEN ? END) FROM t WHERE id > 99 AND # = ?",
    "UPDATE t SET # = ? WHERE id = 1 RETURNING #",
    "DELETE FROM t WHERE # ~ ? RETURNING id",
    "INSERT INTO t (id, #) VALUES (8, ?), (9, ?) RETURNING #",
];

const CLOCKS: &str = "now()|now(3)|current_date|localtimestamp|current_time|utc_timestamp()|now() - INTERVAL 1 DAY|current_date + 1|\
    date_trunc('hour', now())|CAST(now() AS DATE)|year(now())|now() + INTERVAL (@a) HOUR";

const VARIABLES: &str =
    "@a|@b|-@a|@a + 1|10 / @a|CAST(@a AS INT)|@unset|@@auto_increment_offset|last_insert_id()|LAST_INSERT_ID()|user()";

#[test]
fn values_of_the_session_are_read_for_each_execution() {
    let folder = tempfile::tempdir().unwrap();
    let ((cached, uncached), mut random) = (sessions(&folder), Random(seed()));
    let (mut hits, mut wrong) = ([0; SESSION_STATEMENTS.len()], vec![]);
    for at in (0..hits.len()).cycle().take(12 * hits.len()) {
        let (columns, suitable, _) = COLUMNS[[0, 2, 3, 3][random.below(4)]];
        let mut sql = SESSION_STATEMENTS[at].replace('#', random.pick(columns)).replace('~', random.pick("=|<|<=|>|>="));
        while sql.contains('?') {
            let values = if suitable == TIMES && random.below(4) > 0 { CLOCKS } else { VARIABLES };
            sql = sql.replacen('?', random.pick(values), 1);
        }
        let sql = random.pick("|/* dialect: mysql */").to_owned() + &sql;
        let zone = random.pick(ZONES);
        for _ in 0..5 {
            let time = random.pick("1704153600|1704189600|1704189600.25|1704182400|1704240000|1710052200");
            let [a, b] = [(); 2].map(|()| random.literal(suitable));
            let offset = 1 + random.below(3);
            let set =
                format!("SET TIME ZONE '{zone}'; SET timestamp = {time}, @a = {a}, @b = {b}, auto_increment_offset = {offset}");
            [&cached, &uncached].into_iter().for_each(|session| drop(run(session, &set, &[]).unwrap()));
            hits[at] += usize::from(is_cached(&cached, &sql, &[]));
            let run = if sql.contains("SELECT") { run } else { run_and_roll_back };
            let [found, expected] = [&cached, &uncached].map(|session| run(session, &sql, &[]));
            wrong.extend((found != expected).then(|| format!("{sql} after {set}: {found:?}, not {expected:?}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(hits.iter().all(|hits| *hits > 0) && hits[0] >= 15, "{hits:?}");
}

#[test]
fn point_queries_share_a_plan_for_every_key_type() {
    let folder = tempfile::tempdir().unwrap();
    let (cached, _) = sessions(&folder);
    for (column, keys) in [
        ("id", "1|2|'7'"),
        ("b", "5|-5|0"),
        ("s", STRINGS),
        ("u", UUIDS),
        ("d", "1.5|12.25|3"),
        ("day", "'2024-01-02'|'2024-1-3'"),
    ] {
        for (at, key) in keys.split('|').enumerate() {
            let sql = format!("SELECT id FROM t WHERE {column} = {key}");
            assert_eq!(is_cached(&cached, &sql, &[]), at > 0, "{sql}");
            run(&cached, &sql, &[]).unwrap();
        }
    }
}

#[test]
fn other_texts_do_not_find_a_cached_plan() {
    let folder = tempfile::tempdir().unwrap();
    let (cached, uncached) = sessions(&folder);
    run_and_roll_back(&cached, "DELETE FROM t", &[]).unwrap();
    run(&cached, "PLANNED DELETE FROM t", &[]).unwrap_err();
    run(&cached, "SELECT ?", &[Literal { ty: DataType::Null, value: Value::Null }]).unwrap();
    run(&cached, "SELECT ?", &[]).unwrap_err();
    let sql =
        "WITH k AS (SELECT ? AS id), gone AS (DELETE FROM t WHERE id IN (SELECT id FROM k) RETURNING id) SELECT * FROM gone";
    for id in [1, 2] {
        let values = [Literal { ty: DataType::Int64, value: Value::Int(id) }];
        assert_eq!(run_and_roll_back(&cached, sql, &values), run_and_roll_back(&uncached, sql, &values));
    }
}

#[test]
fn inserted_literals_are_converted_as_by_the_binder() {
    let folder = tempfile::tempdir().unwrap();
    let ((session, _), mut random) = (sessions(&folder), Random(seed()));
    for _ in 0..150 {
        let (columns, suitable, prefixes) = COLUMNS[random.below(COLUMNS.len())];
        let (dialect, column) = (random.pick("|/* dialect: mysql */"), random.pick(columns));
        let value = [random.pick(prefixes), random.literal(suitable)].concat();
        // The fast path declines a row with an expression.
        let [direct, bound] = ["9", "9 + 0"].map(|id| {
            let sql = format!("{dialect}INSERT INTO t ({column}, id) VALUES ({value}, {id}) RETURNING {column}");
            run_and_roll_back(&session, &sql, &[])
        });
        // Storage rejects the invalid values of the fast path, with messages of its own.
        assert_eq!(direct.as_ref().ok(), bound.as_ref().ok(), "{dialect}{column} = {value}: {direct:?}, {bound:?}");
    }
}
