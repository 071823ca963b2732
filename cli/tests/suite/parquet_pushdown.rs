//! Filters, runtime filters and cached footers in Parquet scans. Answers are compared with those of a stored table.

use std::fs::{self, File};
use std::sync::Arc;

use arrow::array::{
    ArrayRef, DictionaryArray, FixedSizeBinaryArray, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray,
    TimestampMillisecondArray,
};
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::{ParquetMetaDataReader, ParquetMetaDataWriter};
use parquet::file::properties::WriterProperties;
use parquet::file::statistics::Statistics;
use stoa::engine::{Engine, Setup};
use stoa_engine::{Error, Outcome, Session};
use stoa_exec::{CancelToken, Progress, Settings};

/// A session whose process keeps its footer cache between statements.
pub(crate) struct Fixture {
    session: Session,
    pub path: String,
    _engine: Engine,
    _folder: tempfile::TempDir,
}

impl Fixture {
    pub fn new() -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let setup = Setup { threads: 2, settings: Settings::default(), ..Setup::from_env() };
        let engine = Engine::with_setup(&folder.path().join("data"), &setup).unwrap();
        let path = folder.path().join("f.parquet").display().to_string();
        Fixture { session: Session::new(engine.store().clone()), path, _engine: engine, _folder: folder }
    }

    /// Writes row groups of 400 rows, with pages of 100.
    pub fn write(&self, columns: Vec<(&str, ArrayRef)>) {
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        let properties = WriterProperties::builder()
            .set_max_row_group_row_count(Some(400))
            .set_data_page_row_count_limit(100)
            .set_write_batch_size(100)
            .set_bloom_filter_fpp(0.0001)
            .build();
        let mut writer = ArrowWriter::try_new(File::create(&self.path).unwrap(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        writer.close().unwrap();
    }

    /// `$f` stands for the file.
    fn with_path(&self, sql: &str) -> String {
        sql.replace("$f", &format!("'{}'", self.path))
    }

    /// The result as text.
    pub fn run(&self, sql: &str) -> String {
        let (sql, mut values) = (self.with_path(sql), vec![]);
        let ran = self.session.run(&sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
            if let Outcome::Plan(plan) = outcome {
                values.push(plan);
            } else if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
                for (batch, row) in batches.iter().flat_map(|batch| (0..batch.num_rows()).map(move |row| (batch, row))) {
                    values.extend(
                        batch.columns().iter().map(|column| arrow::util::display::array_value_to_string(column, row).unwrap()),
                    );
                }
            }
            Ok::<(), Error>(())
        });
        assert!(ran.is_ok(), "{sql}: {ran:?}");
        values.join(" ")
    }

    pub fn assert_plan(&self, sql: &str, expected: &str) {
        let plan = self.run(&format!("EXPLAIN ANALYZE {sql}"));
        assert!(plan.contains(expected), "{sql}: no '{expected}' in {plan}");
    }
}

#[test]
fn pruned_scans_agree_with_stored_tables() {
    let (fixture, ids, scatter) = (Fixture::new(), || -2000..2000i32, |id: i32| (id * 1777).rem_euclid(4001) - 2000);
    fixture.write(vec![
        ("id", Arc::new(Int64Array::from_iter_values(ids().map(i64::from)))),
        ("r", Arc::new(Int32Array::from_iter_values(ids().map(scatter)))),
        ("s", Arc::new(StringArray::from_iter_values(ids().map(|id| format!("s{}", scatter(id)))))),
        ("n", Arc::new(Int32Array::from_iter(ids().map(|id| (id != 77).then_some(id))))),
        ("x", Arc::new(Float64Array::from_iter_values(ids().map(|id| if id == -1500 { f64::NAN } else { id.into() })))),
    ]);
    fixture.run("CREATE TABLE t AS SELECT * FROM $f; CREATE TABLE k (id BIGINT, s TEXT)");
    fixture.run("INSERT INTO k VALUES (-1990, 's5'), (1990, NULL), (NULL, 'none')");
    for (sql, expected) in [
        ("SELECT sum(r) FROM $f f JOIN k ON f.id = k.id", "statistics=8 by Bloom filter=0 rows by page index=600"),
        ("SELECT sum(r) FROM $f f JOIN k ON f.s = k.s", "Bloom filter=9"),
        ("SELECT count(*) FROM $f f LEFT JOIN k ON f.id = k.id", "rows read=4000"),
        ("SELECT sum(r) FROM $f WHERE id > (SELECT max(id) FROM k)", "rows read=100"),
        ("SELECT id FROM $f WHERE r = -5", "Bloom filter=9"),
        ("SELECT id FROM $f WHERE s IN ('s5', 's5x')", "Bloom filter=9"),
        ("SELECT count(*) FROM $f WHERE r = 5 OR id = 5", "Bloom filter=0"),
        ("SELECT count(*) FROM $f WHERE r NOT IN (5, 6)", "Bloom filter=0"),
        ("SELECT count(*) FROM $f WHERE id <> 0 AND 1000 % id = 0", "filtered while decoding"),
        ("SELECT id, s FROM $f ORDER BY id DESC LIMIT 3", "first rows by id"),
        ("SELECT id FROM $f ORDER BY n DESC NULLS FIRST LIMIT 3", "first rows by n"),
        ("SELECT id FROM $f ORDER BY x DESC LIMIT 3", "rows read=4000"),
    ] {
        assert_eq!(fixture.run(sql), fixture.run(&sql.replace("$f", "t")), "{sql}");
        fixture.assert_plan(sql, expected);
    }
    assert!(!fixture.run("EXPLAIN ANALYZE SELECT s FROM $f ORDER BY id DESC LIMIT 3").contains("rows read=4000"));
    assert_eq!(fixture.run("SELECT id FROM $f WHERE r > 1900"), fixture.run("SELECT id FROM t WHERE r > 1900 ORDER BY id"));
}

#[test]
fn failing_constants_stay_behind_their_guards() {
    let fixture = Fixture::new();
    let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..1000));
    fixture.write(vec![("a", column.clone()), ("b", column)]);
    assert_eq!(fixture.run("SELECT count(*) FROM $f WHERE a * 2 = 1 AND b = 1 / (SELECT min(a) FROM $f)"), "0");
    fixture.run("CREATE TABLE t AS SELECT range a, range b, range % 5 c FROM range(5000)");
    for rows in ["t WHERE a + b = 1 AND", "(SELECT * FROM t WHERE a + b = 1) WHERE"] {
        assert_eq!(fixture.run(&format!("SELECT count(*) FROM {rows} c = 1 / (SELECT min(a) FROM t)")), "0");
    }
    fixture.assert_plan("SELECT count(*) FROM $f WHERE b = 1 + (SELECT min(a) FROM $f)", "filtered while decoding");
}

#[test]
fn wrong_statistics_do_not_change_aggregates() {
    let fixture = Fixture::new();
    fixture.write(vec![("a", Arc::new(Int64Array::from(vec![Some(1), None, Some(1 << 40), Some(-7)])))]);
    for (min, max, nulls) in [(-7, 1, 1), (0, 1 << 40, 1), (-7, 1 << 40, 0)] {
        let file = File::options().read(true).append(true).open(&fixture.path).unwrap();
        let mut footer = ParquetMetaDataReader::new().parse_and_finish(&file).unwrap().into_builder();
        let mut groups = footer.take_row_groups();
        let (chunk, wrong) = (&mut groups[0].columns_mut()[0], Statistics::int64(Some(min), Some(max), None, Some(nulls), false));
        *chunk = chunk.clone().into_builder().set_statistics(wrong).build().unwrap();
        ParquetMetaDataWriter::new(file, &footer.set_row_groups(groups).build()).finish().unwrap();
        assert_eq!(fixture.run("SELECT count(a), sum(a + 1) FROM $f"), "3 1099511627773");
        assert_eq!(fixture.run("SELECT a FROM $f WHERE a IS NOT NULL GROUP BY a ORDER BY a"), "-7 1 1099511627776");
    }
}

#[test]
fn cached_footers_are_never_stale() {
    let (fixture, sql, mut sizes) = (Fixture::new(), "SELECT count(*) FROM $f WHERE a < 150", vec![]);
    // The second file differs from the first in its page index, but not in its footer.
    for (pages, count, cached) in [([1, 0, 3, 2], "150", 0), ([3, 2, 1, 0], "150", 1), ([4, 3, 1, 2], "50", 0)] {
        let values = pages.into_iter().flat_map(|page: i64| page * 100..page * 100 + 100);
        fixture.write(vec![("a", Arc::new(Int64Array::from_iter_values(values)))]);
        File::options().append(true).open(&fixture.path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        sizes.push(fs::metadata(&fixture.path).unwrap().len());
        fixture.assert_plan(sql, &format!("cached footers={cached}"));
        assert_eq!(fixture.run(sql), count);
    }
    assert_eq!(sizes, [sizes[0]; 3]);
}

#[test]
fn aggregates_see_one_row_group_in_order() {
    let fixture = Fixture::new();
    let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..70_000));
    let batch = RecordBatch::try_from_iter([("a", column)]).unwrap();
    let mut writer = ArrowWriter::try_new(File::create(&fixture.path).unwrap(), batch.schema(), None).unwrap();
    writer.write(&batch).unwrap();
    writer.close().unwrap();
    assert_eq!(fixture.run("SELECT first(a), last(a) FROM $f"), "0 69999");
}

#[test]
fn fixed_size_binary_and_zoned_timestamps_widen_to_text() {
    let fixture = Fixture::new();
    fixture.write(vec![
        ("b", Arc::new(FixedSizeBinaryArray::try_from_iter(std::iter::once(b"ab")).unwrap())),
        ("t", Arc::new(TimestampMillisecondArray::from(vec![60_000]).with_timezone("Europe/Berlin"))),
    ]);
    let other = fixture.path.replace("f.parquet", "g.parquet");
    fixture.run(&format!("COPY (SELECT 'x' AS b, 'y' AS t) TO '{other}'"));
    assert_eq!(fixture.run(&format!("SELECT * FROM read_parquet([$f, '{other}'])")), "ab 1970-01-01T00:01:00Z x y");
}

#[test]
fn binary_dictionaries_of_the_rust_writer_are_read() {
    let (fixture, values) = (Fixture::new(), FixedSizeBinaryArray::try_from_iter([b"ab", b"cd"].into_iter()).unwrap());
    fixture.write(vec![("b", Arc::new(DictionaryArray::new(Int32Array::from(vec![1, 0, 1]), Arc::new(values))))]);
    assert_eq!(fixture.run("SELECT b FROM $f"), "6364 6162 6364");
}

#[test]
fn partition_values_survive_a_round_trip() {
    for (ty, values) in [("BLOB", "(unhex('6162'))"), ("BLOB", "(unhex('ff00')), (unhex('')), (NULL)"), ("TEXT", "('-0'), ('1')")]
    {
        let fixture = Fixture::new();
        fixture
            .run(&format!("CREATE TABLE a (n INT, k {ty}); CREATE TABLE b (n INT, k {ty}); INSERT INTO a (k) VALUES {values}"));
        fixture.run("COPY a TO $f (FORMAT parquet, PARTITION_BY (k)); COPY b FROM $f");
        let rows = |table: &str| fixture.run(&format!("SELECT k, k IS NULL FROM {table} ORDER BY k"));
        assert_eq!(rows("b"), rows("a"));
    }
}
