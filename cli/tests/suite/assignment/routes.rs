//! Writes the value of a case by each route.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arrow::array::{ArrayRef, Int32Array, RecordBatch};
use arrow::datatypes::Schema;
use arrow::util::display::array_value_to_string;
use stoa_engine::{Error, IfExists, Ingest, Outcome, Session};
use stoa_exec::{CancelToken, Progress};
use stoa_ingest::internal::Writers;
use stoa_plan::{DataType, Literal};
use stoa_rpc::Cause;
use stoa_sql::Source;
use stoa_testing::wait_until;

use super::cases::{Case, Dialect};

/// The stored value as text.
type Stored = Result<String, Error>;

/// Makes a pipeline read a new file at once.
pub fn settle(path: &Path) {
    let file = std::fs::File::open(path).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(60)).unwrap();
    // A process that another test is starting holds a copy of the writer's descriptor until it runs its program.
    wait_until("the file is closed", || Writers::of(&file) != Writers::Some);
}

/// A session with a dialect.
pub struct Client(Session, Dialect);

impl Client {
    pub fn new(base: &Session, dialect: Dialect, zone: &str, native_types: bool) -> Client {
        let session = Session::new(base.store());
        let client = Client(if dialect == Dialect::Stoa { session } else { session.for_mysql() }, dialect);
        let preset =
            ["mysql_column_types", "mysql_conversions", "mysql_datetime_precision", "mysql_enum_order", "mysql_timestamp_zones"];
        let on = preset.into_iter().filter(|_| dialect == Dialect::Preset).chain(native_types.then_some("native_types"));
        client.run(&on.fold(format!("SET time_zone = '{zone}'"), |sql, name| format!("{sql}; SET {name} = ON"))).unwrap();
        client
    }

    fn source<'s>(&self, sql: &'s str) -> Source<'s> {
        if self.1 == Dialect::Stoa { Source::of(sql) } else { Source::new(sql, self.0.mysql_dialect()) }
    }

    pub fn run(&self, sql: &str) -> Result<Vec<RecordBatch>, Error> {
        let mut rows = vec![];
        self.0.run_source(self.source(sql), &CancelToken::default(), &Progress::default(), &mut |outcome| {
            if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
                rows.extend(batches.into_iter().filter(|batch| batch.num_rows() > 0));
            }
            Ok::<(), Error>(())
        })?;
        Ok(rows)
    }
}

/// The tables of a case. `s` has its value in the column `s`, and `t` has the column `v` that routes write, each in a row of its own.
pub struct Bench {
    case: Case,
    client: Client,
    /// Declares the source and reads results.
    plain: Client,
    files: PathBuf,
    last_id: Cell<i32>,
    problems: RefCell<Vec<String>>,
}

impl Bench {
    pub fn new(base: &Session, files: &Path, case: Case) -> Bench {
        let (client, plain) =
            (Client::new(base, case.dialect, case.zone, false), Client::new(base, Dialect::Stoa, case.zone, false));
        let Case { source, literal, target, .. } = case;
        let tables =
            format!("DROP TABLE IF EXISTS s, t; CREATE TABLE s (id INT, s {source}); INSERT INTO s VALUES (0, {literal})");
        plain.run(&tables).and_then(|_| client.run(&format!("CREATE TABLE t (id INT PRIMARY KEY, v {target})"))).unwrap();
        std::fs::create_dir_all(files).unwrap();
        Bench { case, client, plain, files: files.to_owned(), last_id: Cell::new(0), problems: RefCell::default() }
    }

    /// The outcome of INSERT ... SELECT.
    pub fn reference(&self) -> Stored {
        self.sql("INSERT INTO t SELECT $id, s FROM s")
    }

    /// A line for each route with another outcome.
    pub fn disagreements(self) -> Vec<String> {
        let reference = self.reference();
        let literal = self.case.hexadecimal_number().map(|number| self.sql(&format!("INSERT INTO t VALUES ($id, {number})")));
        self.statements(&reference, literal.as_ref().unwrap_or(&reference));
        self.definitions(&reference, literal.as_ref().unwrap_or(&reference));
        let decoded = self.case.text().map(|_| self.decoded());
        self.arrays(decoded.as_ref());
        if let Some((text, decoded)) = self.case.text().zip(decoded) {
            self.text_files(text, &decoded, &reference);
        }
        self.problems.into_inner()
    }

    /// Reads the value that `write` stores under a new id.
    fn stored(&self, table: &str, write: impl FnOnce(i32) -> Result<(), Error>) -> Stored {
        self.last_id.set(self.last_id.get() + 1);
        write(self.last_id.get())?;
        let rows = self.plain.run(&format!("SELECT v FROM {table} WHERE id = {}", self.last_id.get())).unwrap();
        Ok(rows.first().map_or("no row".into(), |rows| match rows.column(0) {
            values if values.logical_null_count() > 0 => "NULL".into(),
            values => array_value_to_string(values, 0).unwrap_or_else(|_| format!("{:?}", values.to_data().buffers())),
        }))
    }

    fn expand(&self, sql: &str, id: i32) -> String {
        let Case { source, literal, target, .. } = self.case;
        sql.replace("$id", &id.to_string()).replace("$source", source).replace("$target", target).replace("$literal", literal)
    }

    fn sql(&self, sql: &str) -> Stored {
        self.stored("t", |id| self.client.run(&self.expand(sql, id)).map(drop))
    }

    fn compare(&self, route: &str, found: &Stored, expected: &Stored) {
        self.compare_with(route, found, expected, |found, expected| found.cause() == expected.cause());
    }

    fn compare_with(&self, route: &str, found: &Stored, expected: &Stored, is_same: impl Fn(&Error, &Error) -> bool) {
        let agrees = match (found, expected) {
            (Ok(found), Ok(expected)) => found == expected,
            (Err(found), Err(expected)) => is_same(found, expected),
            _ => false,
        };
        let shown = |stored: &Stored| stored.as_ref().map_or_else(|error| format!("{:?}: {error}", error.cause()), String::clone);
        if !agrees {
            let Case { literal, target, dialect, zone, .. } = self.case;
            let (found, expected) = (shown(found), shown(expected));
            let problem = format!("{literal} into {target}, {dialect:?}, {zone} | {route} | {found} | not {expected}");
            eprintln!("{problem}");
            self.problems.borrow_mut().push(problem);
        }
    }

    /// `literal` is the outcome of the value as a literal.
    fn statements(&self, reference: &Stored, literal: &Stored) {
        let row = "INSERT INTO t (id) VALUES ($id);";
        let merge =
            "MERGE INTO t USING (SELECT $id AS id, s FROM s) AS x ON t.id = x.id WHEN NOT MATCHED THEN INSERT VALUES (x.id, x.s)";
        let routes = [
            ("VALUES", "INSERT INTO t VALUES ($id, $literal)".to_owned(), literal),
            ("VALUES, expression", "INSERT INTO t VALUES ($id, coalesce((SELECT s FROM s), NULL))".to_owned(), reference),
            ("SELECT, constant", "INSERT INTO t SELECT $id, $literal FROM s ORDER BY s.id".to_owned(), literal),
            ("REPLACE", format!("{row} REPLACE INTO t SELECT $id, s FROM s"), reference),
            ("upsert", format!("{row} INSERT INTO t VALUES ($id, NULL) ON DUPLICATE KEY UPDATE v = $literal"), literal),
            ("UPDATE", format!("{row} UPDATE t SET v = $literal WHERE id = $id"), literal),
            ("UPDATE, subquery", format!("{row} UPDATE t SET v = (SELECT s FROM s) WHERE id = $id"), reference),
            // Unlike a write by key, these run on the leaves.
            ("UPDATE, join", format!("{row} UPDATE t SET v = s.s FROM s WHERE t.id - $id = s.id"), reference),
            (
                "upsert, query",
                format!("{row} INSERT INTO t SELECT $id, s FROM s ON CONFLICT (id) DO UPDATE SET v = excluded.v"),
                reference,
            ),
            ("MERGE, INSERT", merge.to_owned(), reference),
            ("MERGE, UPDATE", format!("{row} {merge} WHEN MATCHED THEN UPDATE SET v = x.s"), reference),
        ];
        for (route, sql, expected) in routes {
            self.compare(route, &self.sql(&sql), expected);
        }
        let ty = self.plain.0.store().table("s").unwrap().columns[1].logical_type();
        // Clients have no parameters of the other types.
        if ty == ty.stored() && !ty.is_nested() && !matches!(ty, DataType::Float32 | DataType::Interval) {
            let value = stoa_exec::value_at(self.plain.run("SELECT s FROM s").unwrap()[0].column(0), 0).unwrap();
            let found = self.stored("t", |id| {
                let prepared = self.client.0.prepare_source(self.client.source(&format!("INSERT INTO t VALUES ({id}, ?)")))?;
                let (values, cancel) = ([Literal { ty, value }], CancelToken::default());
                self.client.0.run_prepared(&prepared, &values, &cancel, &Progress::default(), &mut |_| Ok(()))
            });
            self.compare("parameter", &found, literal);
        }
    }

    fn definitions(&self, reference: &Stored, literal: &Stored) {
        let (empty, copy) = ("CREATE TABLE d (id INT, s $source)", "INSERT INTO d (id, s) SELECT $id, s FROM s");
        let (filled, add_and_copy) = (format!("{empty}; {copy}"), format!("ALTER TABLE d ADD v $target AS (s); {copy}"));
        let retype = if self.case.dialect == Dialect::Stoa {
            "ALTER TABLE d ALTER v TYPE $target"
        } else {
            "ALTER TABLE d MODIFY v $target"
        };
        let routes = [
            ("DEFAULT", "", "CREATE TABLE d (id INT, v $target DEFAULT ($literal)); INSERT INTO d (id) VALUES ($id)", literal),
            ("generated column", empty, add_and_copy.as_str(), reference),
            ("new generated column", filled.as_str(), "ALTER TABLE d ADD v $target AS (s)", reference),
            ("CREATE TABLE AS", "", "CREATE TABLE d (id INT, v $target) AS SELECT $id AS id, s AS v FROM s", reference),
            ("ALTER TABLE", "CREATE TABLE d (id INT, v $source); INSERT INTO d SELECT $id, s FROM s", retype, reference),
            (
                "ALTER TABLE, default",
                "CREATE TABLE d (id INT, v $source DEFAULT ($literal))",
                "ALTER TABLE d ALTER v TYPE $target; INSERT INTO d (id) VALUES ($id)",
                reference,
            ),
        ];
        for (route, setup, sql, expected) in routes {
            let found = self.stored("d", |id| {
                self.plain.run(&self.expand(&format!("DROP TABLE IF EXISTS d; {setup}"), id)).unwrap();
                self.client.run(&self.expand(sql, id)).map(drop)
            });
            // DDL refuses types without any cast between them before it sees a value.
            let is_same =
                |found: &Error, expected: &Error| found.cause() == expected.cause() || found.cause() == Cause::WrongType;
            self.compare_with(route, &found, expected, is_same);
        }
    }

    /// The outcome of the value that a string stands for in a file.
    fn decoded(&self) -> Stored {
        if self.case.target.starts_with("BIT") {
            // A file has the digits of its number.
            let digits =
                self.case.text().filter(|text| !text.is_empty()).map(|_| Case { target: "BIGINT UNSIGNED", ..self.case });
            let number = digits.map_or(self.case.literal, |case| case.decoded().unwrap_or(case.signed()));
            return self.sql(&format!(
                "CREATE OR REPLACE TABLE d (v BIGINT UNSIGNED); INSERT INTO d VALUES ({number}); INSERT INTO t SELECT $id, v FROM d"
            ));
        }
        let Some(literal) = self.case.decoded() else {
            return self.sql(&format!("INSERT INTO t SELECT $id, {}", self.case.signed()));
        };
        let mysql = Client::new(&self.plain.0, Dialect::MySql, self.case.zone, false);
        self.stored("t", |id| mysql.run(&format!("INSERT INTO t VALUES ({id}, {literal})")).map(drop))
    }

    /// Loads a file that `write` creates for an id. A pipeline has no error codes: it reports a rejected record.
    fn load(&self, route: &str, extension: &str, sql: &str, expected: &Stored, write: &dyn Fn(&Path, i32)) {
        let found = self.stored("t", |id| {
            let path = self.files.join(format!("{id}.{extension}"));
            write(&path, id);
            settle(&path);
            let loaded = self.client.run(&sql.replace("$path", path.to_str().unwrap()));
            self.plain.run("DROP PIPELINE IF EXISTS p").unwrap();
            loaded.map(drop)
        });
        match route.starts_with("pipeline") {
            true => self.compare_with(route, &found, expected, |found, _| found.to_string().contains("column 'v'")),
            false => self.compare(route, &found, expected),
        }
    }

    /// Parquet files and the streams of clients. `decoded` is the outcome of a string in a file.
    fn arrays(&self, decoded: Option<&Stored>) {
        let native = Client::new(&self.plain.0, self.case.dialect, self.case.zone, true);
        let exporter = Client::new(&self.plain.0, Dialect::Stoa, self.case.zone, true);
        let export = |path: &Path, id: i32| {
            exporter.run(&format!("COPY (SELECT {id}::INT AS id, s AS v FROM s) TO '{}'", path.display())).unwrap();
        };
        let path = self.files.join("reference.parquet");
        let reference = self.stored("t", |id| {
            export(&path, id);
            native.run(&format!("INSERT INTO t SELECT * FROM read_parquet('{}')", path.display())).map(drop)
        });
        // A file has a UUID as 16 bytes, which a binary column keeps.
        let is_bytes = (self.case.source, self.case.target) == ("UUID", "BLOB");
        let bytes = is_bytes.then(|| self.sql("INSERT INTO t SELECT $id, x'a0eebc999c0b4ef8bb6d6bb9bd380a11'"));
        let in_file = decoded.or(bytes.as_ref()).unwrap_or(&reference);
        self.load("COPY, Parquet", "parquet", "COPY t FROM '$path'", in_file, &export);
        self.load("pipeline, Parquet", "parquet", &pipeline("FORMAT PARQUET"), in_file, &export);

        let rows = exporter.run("SELECT s AS v FROM s").unwrap().remove(0);
        let batch = |id: i32| {
            let schema = Schema::new(vec![DataType::Int32.to_field("id"), rows.schema().field(0).clone()]);
            RecordBatch::try_new(Arc::new(schema), vec![Arc::new(Int32Array::from(vec![id])) as ArrayRef, rows.column(0).clone()])
                .unwrap()
        };
        let columns = vec![("id".into(), DataType::Int32), ("v".into(), stoa_files::native_type(rows.schema().field(0)))];
        let ingest = Ingest { table: "t".into(), temporary: false, columns, create: false, if_exists: IfExists::Append };
        let ingested = |id| self.client.0.ingest(&ingest, &mut std::iter::once(Ok(batch(id))), &CancelToken::default()).map(drop);
        self.compare("ingest", &self.stored("t", ingested), &reference);
        let staged = |id| {
            let outcome = self.client.run("BEGIN").and_then(|_| ingested(id));
            self.client.run("COMMIT").and(outcome)
        };
        self.compare("ingest, transaction", &self.stored("t", staged), &reference);
        let loaded = |id| {
            let mut load = self.client.0.load("t")?;
            load.push(&batch(id))?;
            load.finish().map(drop)
        };
        // A load has the Arrow types of its table, in which a TIMESTAMPTZ is a time in UTC without a zone.
        let is_instant = self.case.source == "TIMESTAMP" && self.plain.0.store().table("t").unwrap().columns[1].is_instant();
        let in_utc = is_instant.then(|| self.sql("INSERT INTO t SELECT $id, s AT TIME ZONE 'UTC' FROM s"));
        self.compare("load", &self.stored("t", loaded), in_utc.as_ref().unwrap_or(&reference));
    }

    fn text_files(&self, text: &str, decoded: &Stored, reference: &Stored) {
        let column = self.plain.0.store().table("t").unwrap().columns[1].clone();
        let (ty, is_mysql) = (column.logical_type(), self.case.dialect != Dialect::Stoa);
        let null = Ok("NULL".to_owned());
        let decoded = if text.is_empty() && !matches!(ty.stored(), DataType::Utf8 | DataType::Binary) { &null } else { decoded };
        let hexadecimal: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
        let encoded = if ty == DataType::Binary { hexadecimal.as_str() } else { text };
        let csv = |text: &str| {
            let field = text.replace('"', "\"\"");
            move |path: &Path, id: i32| std::fs::write(path, format!("{id},\"{field}\"\n")).unwrap()
        };
        let options =
            "(FORMAT csv, HEADER false, DELIMITER ',', QUOTE '\"', TRIM false, THOUSANDS '', DECIMAL '.', DATE_FORMAT 'ymd')";
        // With a DATE_FORMAT, a year may have two digits in any dialect.
        let is_date = matches!(ty, DataType::Date | DataType::Timestamp | DataType::Instant);
        let date = match text {
            "24/1/31" => Some("2024-01-31"),
            "69-01-02" if !is_mysql => Some("1969-01-02"),
            _ => None,
        };
        let date = date.filter(|_| is_date).map(|date| self.sql(&format!("INSERT INTO t SELECT $id, '{date}'")));
        self.load("COPY, CSV", "csv", &format!("COPY t FROM '$path' {options}"), date.as_ref().unwrap_or(decoded), &csv(encoded));

        // With MySQL's conventions, BLOB and BIT values are bytes. Its dates begin with the year.
        let is_bytes = matches!(ty, DataType::Binary | DataType::Bit(_)) && !text.is_empty();
        let fields = "FIELDS TERMINATED BY ',' ENCLOSED BY '\"'";
        let raw = |is_raw: bool| if is_raw && is_bytes { (text, reference) } else { (encoded, decoded) };
        if is_mysql {
            let (field, expected) = raw(self.case.dialect == Dialect::Preset);
            self.load("LOAD DATA", "csv", &format!("LOAD DATA INFILE '$path' INTO TABLE t {fields}"), expected, &csv(field));
        }
        let (field, expected) = raw(self.case.dialect == Dialect::Preset);
        // A pipeline reads an empty field as NULL for the types that are only stored as strings, too.
        let expected = if text.is_empty() && (ty.is_json() || ty == DataType::Uuid) { &null } else { expected };
        self.load("pipeline, CSV", "csv", &pipeline(&format!("{fields} IGNORE 0 LINES")), expected, &csv(field));

        let member = encoded.replace('"', "\\\"");
        let json = |path: &Path, id: i32| std::fs::write(path, format!("{{\"id\": {id}, \"v\": \"{member}\"}}\n")).unwrap();
        self.load("COPY, JSON", "json", "COPY t FROM '$path'", decoded, &json);
        // In a pipeline, a string that holds no document is itself one.
        let string = (ty.is_json() && decoded.is_err()).then(|| self.sql("INSERT INTO t SELECT $id, to_json(s) FROM s"));
        self.load("pipeline, JSON", "json", &pipeline("FORMAT JSON"), string.as_ref().unwrap_or(decoded), &json);
    }
}

pub fn pipeline(clauses: &str) -> String {
    format!("CREATE PIPELINE p AS LOAD DATA FS '$path' INTO TABLE t {clauses}; START PIPELINE p FOREGROUND")
}
