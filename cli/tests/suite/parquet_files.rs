//! Parquet files as others write them, into tables that are there and with `--create`.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::basic::{BrotliLevel, Compression, GzipLevel, ZstdLevel};
use parquet::data_type::{
    ByteArrayType, DataType, DoubleType, FixedLenByteArray, FixedLenByteArrayType, Int32Type, Int64Type, Int96, Int96Type,
};
use parquet::file::metadata::{ParquetMetaDataReader, ParquetMetaDataWriter};
use parquet::file::properties::WriterProperties;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use parquet::schema::parser::parse_message_type;

use crate::binary::{fails, stoa};

/// A data directory and files beside it.
struct Place {
    folder: tempfile::TempDir,
}

impl Place {
    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    fn csv(&self, sql: &str) -> String {
        let output = stoa(&["sql", "--data", &self.path("data"), "--format", "csv", "-c", sql]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn load(&self, table: &str, name: &str, options: &[&str]) -> std::process::Output {
        stoa(&[&["load", "--data", &self.path("data"), table, &self.path(name)], options].concat()).output().unwrap()
    }

    fn loaded(&self, table: &str, name: &str, options: &[&str]) {
        let output = self.load(table, name, options);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

fn place() -> Place {
    Place { folder: tempfile::tempdir().unwrap() }
}

/// Writes a file of one row group, column by column.
fn write(path: &str, schema: &str, columns: impl FnOnce(&mut SerializedRowGroupWriter<'_, File>)) {
    let schema = Arc::new(parse_message_type(schema).unwrap());
    let mut writer = SerializedFileWriter::new(File::create(path).unwrap(), schema, Arc::default()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    columns(&mut group);
    group.close().unwrap();
    writer.close().unwrap();
}

fn column<T: DataType>(group: &mut SerializedRowGroupWriter<'_, File>, values: &[T::T]) {
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<T>().write_batch(values, None, None).unwrap();
    column.close().unwrap();
}

/// Days since 1970 and nanoseconds as Spark writes them: the day counts from 4713 before our era.
fn spark(day: i64, nanos: u64) -> Int96 {
    let mut value = Int96::new();
    value.set_data(nanos as u32, (nanos >> 32) as u32, (day + 2_440_588) as u32);
    value
}

#[test]
fn times_of_spark_reach_from_year_1_to_9999() {
    let place = place();
    write(&place.path("x.parquet"), "message m { required int96 t; }", |group| {
        let nanos = 86_399_999_999_000;
        column::<Int96Type>(group, &[spark(-719_162, 0), spark(0, 1_000), spark(2_932_896, nanos)]);
    });
    place.loaded("made", "x.parquet", &["--create"]);
    let rows = "t\n0001-01-01 00:00:00\n1970-01-01 00:00:00.000001\n9999-12-31 23:59:59.999999\n";
    assert_eq!(place.csv("SELECT t FROM made ORDER BY t"), rows);
    place.csv("CREATE TABLE t (t TIMESTAMP)");
    place.loaded("t", "x.parquet", &[]);
    assert_eq!(place.csv("SELECT t FROM t ORDER BY t"), rows);
}

#[test]
fn types_that_sql_names_otherwise_are_taken() {
    let place = place();
    let schema = "message m {
        required int64 at (TIMESTAMP(MICROS, true)); required int64 old (TIMESTAMP_MILLIS);
        required fixed_len_byte_array(16) id (UUID); required binary kind (ENUM); required int64 clock (TIME(MICROS, true));
        required fixed_len_byte_array(2) half (FLOAT16); required binary raw;
    }";
    write(&place.path("x.parquet"), schema, |group| {
        column::<Int64Type>(group, &[1_000_000]);
        column::<Int64Type>(group, &[2_000]);
        column::<FixedLenByteArrayType>(group, &[FixedLenByteArray::from((0..16).collect::<Vec<u8>>())]);
        column::<ByteArrayType>(group, &["red".into()]);
        column::<Int64Type>(group, &[3_600_000_000]);
        column::<FixedLenByteArrayType>(group, &[FixedLenByteArray::from(vec![0x00, 0x3e])]);
        column::<ByteArrayType>(group, &[vec![0u8, 255].into()]);
    });
    place.loaded("made", "x.parquet", &["--create"]);
    let rows = "at,old,id,kind,clock,half,raw\n1970-01-01 00:00:01,1970-01-01 00:00:02,\
                00010203-0405-0607-0809-0a0b0c0d0e0f,red,01:00:00+00:00,1.5,00ff\n";
    assert_eq!(place.csv("SELECT * FROM made"), rows);
    place.csv("CREATE TABLE t (id BINARY(16), kind VARCHAR(3))");
    place.loaded("t", "x.parquet", &[]);
    assert_eq!(place.csv("SELECT * FROM t"), "id,kind\n000102030405060708090a0b0c0d0e0f,red\n");
    let lists = "message m { required int32 a; repeated int32 many; }";
    write(&place.path("y.parquet"), lists, |group| {
        column::<Int32Type>(group, &[1]);
        let mut column = group.next_column().unwrap().unwrap();
        column.typed::<Int32Type>().write_batch(&[1, 2], Some(&[1, 1]), Some(&[0, 1])).unwrap();
        column.close().unwrap();
    });
    place.loaded("new", "y.parquet", &["--create"]);
    assert_eq!(place.csv("SELECT * FROM new"), "a,many\n1,\"[1,2]\"\n");
    place.csv("CREATE TABLE u (a INT)");
    place.loaded("u", "y.parquet", &[]);
}

#[test]
fn a_dictionary_page_offset_of_zero_is_ignored() {
    let place = place();
    let path = place.path("x.parquet");
    let batch = RecordBatch::try_from_iter([("s", Arc::new(StringArray::from(vec!["a", "b", "a"])) as ArrayRef)]).unwrap();
    for has_dictionary in [false, true] {
        let properties = WriterProperties::builder().set_dictionary_enabled(has_dictionary).build();
        let mut writer = ArrowWriter::try_new(File::create(&path).unwrap(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        writer.close().unwrap();
        let mut footer = ParquetMetaDataReader::new().parse_and_finish(&File::open(&path).unwrap()).unwrap().into_builder();
        let mut groups = footer.take_row_groups();
        let chunk = &mut groups[0].columns_mut()[0];
        let start = chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset());
        let builder = chunk.clone().into_builder().set_data_page_offset(start).set_dictionary_page_offset(Some(0));
        *chunk = builder.build().unwrap();
        // Readers use the last footer.
        let file = File::options().append(true).open(&path).unwrap();
        ParquetMetaDataWriter::new(file, &footer.set_row_groups(groups).build()).finish().unwrap();
        assert_eq!(place.csv(&format!("SELECT s FROM '{path}' ORDER BY s")), "s\na\na\nb\n");
    }
}

#[test]
fn intervals_keep_their_months() {
    let place = place();
    write(
        &place.path("x.parquet"),
        "message m { required int32 id; required fixed_len_byte_array(12) span (INTERVAL); }",
        |group| {
            column::<Int32Type>(group, &[1]);
            column::<FixedLenByteArrayType>(group, &[[14u32, 2, 3_600_000].map(u32::to_le_bytes).concat().into()]);
        },
    );
    let expected = "span\n14 mons 2 days 1 hours\n";
    assert_eq!(place.csv(&format!("SELECT span FROM '{}' WHERE id = 1", place.path("x.parquet"))), expected);
    place.csv("CREATE TABLE t (span INTERVAL)");
    place.loaded("t", "x.parquet", &[]);
    assert_eq!(place.csv("SELECT span FROM t WHERE span > INTERVAL '1 year'"), expected);
}

#[test]
fn every_codec_is_read() {
    let place = place();
    let rows: ArrayRef = Arc::new(Int64Array::from_iter_values(0..1000));
    let batch = RecordBatch::try_from_iter([("a", rows)]).unwrap();
    place.csv("CREATE TABLE t (a BIGINT)");
    let codecs = [
        Compression::UNCOMPRESSED,
        Compression::SNAPPY,
        Compression::LZ4_RAW,
        Compression::ZSTD(ZstdLevel::default()),
        Compression::GZIP(GzipLevel::default()),
        Compression::BROTLI(BrotliLevel::default()),
    ];
    let names: Vec<String> = (0..codecs.len()).map(|i| place.path(&format!("{i}.parquet"))).collect();
    for (codec, name) in codecs.iter().zip(&names) {
        let properties = WriterProperties::builder().set_compression(*codec).build();
        let mut writer = ArrowWriter::try_new(File::create(name).unwrap(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        writer.close().unwrap();
    }
    // By what they hold, not by their names.
    fs::rename(&names[5], place.path("data.bin")).unwrap();
    let files: Vec<&str> = names[..5].iter().map(String::as_str).collect();
    let output =
        stoa(&[&["load", "--data", &place.path("data"), "t", &place.path("data.bin")], &files[..]].concat()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(place.csv("SELECT count(*) AS n, sum(a) AS s FROM t"), "n,s\n6000,2997000\n");
}

/// Row groups come in order whichever thread decodes them, and of columns that the table does not have not a byte is read: here they are damaged.
#[test]
fn only_the_wanted_columns_are_read() {
    let place = place();
    let path = place.path("x.parquet");
    let rows = 1_000i64;
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..rows));
    let texts: ArrayRef = Arc::new(StringArray::from_iter_values((0..rows).map(|i| format!("text {i}"))));
    let batch = RecordBatch::try_from_iter([("other", texts.clone()), ("id", ids), ("text", texts)]).unwrap();
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(100)).build();
    let mut writer = ArrowWriter::try_new(File::create(&path).unwrap(), batch.schema(), Some(properties)).unwrap();
    writer.write(&batch).unwrap();
    writer.close().unwrap();
    damage(Path::new(&path), 0);
    place.csv("CREATE TABLE t (text TEXT, extra INT DEFAULT 7, id BIGINT)");
    place.loaded("t", "x.parquet", &[]);
    let sums = "SELECT count(*) AS n, sum(id) AS s, sum(extra) AS e, min(text) AS m FROM t WHERE text = concat('text ', id)";
    assert_eq!(place.csv(sums), "n,s,e,m\n1000,499500,7000,text 0\n");
    damage(Path::new(&path), 1);
    fails(&place.load("t", "x.parquet", &[]), "x.parquet");
    assert_eq!(place.csv("SELECT count(*) AS n FROM t"), "n\n1000\n");
}

/// Overwrites a column's pages in all row groups.
fn damage(path: &Path, column: usize) {
    let reader = SerializedFileReader::new(File::open(path).unwrap()).unwrap();
    let mut bytes = fs::read(path).unwrap();
    for group in reader.metadata().row_groups() {
        let (start, length) = group.column(column).byte_range();
        bytes[start as usize..(start + length) as usize].fill(0xff);
    }
    fs::write(path, bytes).unwrap();
}

#[test]
fn columns_are_cast_to_those_of_the_table() {
    let place = place();
    write(&place.path("x.parquet"), "message m { required double d; required binary s (UTF8); }", |group| {
        column::<DoubleType>(group, &[1.5, 2.5]);
        column::<ByteArrayType>(group, &["7".into(), "x".into()]);
    });
    place.csv("CREATE TABLE t (d DECIMAL(9,2), s INT)");
    fails(&place.load("t", "x.parquet", &[]), "column 's', row 2: 'x' is not a valid INT");
}
