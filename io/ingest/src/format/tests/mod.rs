//! Properties that a server cannot show cheaply: block boundaries at every offset, and sources that fail.

mod growth;
mod root;

use std::io;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef};
use stoa_files::{Cancel, RemoteFile};
use stoa_plan::pipeline::{RecordFormat, SourceKind};

use super::fields::Fields;
use super::memory::Memory;
use super::{Decoder, Locate, Messages, Misfit, RecordSink};
use crate::source::SourceAccess;
use crate::{Error, FieldSpec, FormatSpec, Origin, Properties, Rejected, Result, SourceSpec};

/// A decoder for `(id INT, s TEXT)`.
fn decoder(format: RecordFormat) -> Decoder {
    decoder_with(format, false, &[], usize::MAX)
}

fn decoder_with(format: RecordFormat, implicit: bool, root: &[String], limit: usize) -> Decoder {
    let column = |(name, ty, sql_type): (&str, DataType, &str)| ColumnDef {
        name: name.into(),
        ty,
        nullable: true,
        bitmap_index: BitmapIndex::default(),
        sql_type: sql_type.into(),
    };
    let columns = [("id", DataType::Int32, "INT"), ("s", DataType::Utf8View, "TEXT")].map(column).into();
    let field = |name: &str, at| FieldSpec { name: name.into(), column: Some(at), path: vec![name.into()], default: None };
    let spec = FormatSpec { format, fields: vec![field("id", 0), field("s", 1)], implicit, zone: "UTC".into() };
    let (config, credentials) = (Properties::default(), Properties::default());
    let source = SourceSpec { kind: SourceKind::Fs, location: String::new(), config, credentials };
    let (def, memory) = (TableDef { columns, ..TableDef::default() }, Memory::new(stoa_exec::MemoryBudget::new(limit)));
    let fields = Fields::new(&spec, Default::default(), &def, memory).unwrap();
    Decoder::of_fields(&spec, root, fields, &source, &SourceAccess::default(), &Cancel::default()).unwrap()
}

fn csv(options: &[(&str, &str)]) -> RecordFormat {
    RecordFormat::Csv(options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect())
}

/// Each record with its line or offset: `id|s`, or `!` and its bytes if it was rejected.
#[derive(Default)]
struct Seen(Vec<(u64, String)>);

impl Seen {
    fn add(&mut self, origin: &Origin, text: String) {
        match origin {
            Origin::File { line, .. } => self.0.push((line.unwrap_or(0), text)),
            Origin::Message { offset, .. } => self.0.push((offset.unsigned_abs(), text)),
        }
        self.0.sort();
    }
}

impl RecordSink for Seen {
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        for row in 0..fields.num_rows() {
            let values: Vec<_> = fields.columns().iter().map(|column| array_value_to_string(column, row).unwrap()).collect();
            let ((origin, bytes), fits) = (locate(row)?, misfits.iter().all(|misfit| misfit.row != row));
            self.add(&origin, if fits { values.join("|") } else { format!("!{}", String::from_utf8_lossy(&bytes)) });
        }
        Ok(())
    }

    fn reject(&mut self, rejected: Rejected) -> Result<()> {
        self.add(&rejected.origin, format!("!{}", String::from_utf8_lossy(&rejected.bytes)));
        Ok(())
    }
}

struct File {
    text: Vec<u8>,
    failure: Option<fn() -> io::Result<Vec<u8>>>,
}

impl RemoteFile for File {
    fn size(&self) -> u64 {
        self.text.len() as u64
    }

    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        self.failure.map_or_else(|| Ok(self.text[from as usize..][..length].to_vec()), |fail| fail())
    }
}

/// Shifts a file through all block offsets with a blank first line, which `terminator` ends.
fn check_file(format: RecordFormat, terminator: &str, text: &str, expected: &[(u64, &str)]) {
    check_shifted(&decoder(format), terminator, text, expected);
}

fn check_shifted(decoder: &Decoder, terminator: &str, text: &str, expected: &[(u64, &str)]) {
    for shift in 0..64 {
        let (text, mut seen) = (format!("{}{terminator}{text}", " ".repeat(shift)), Seen::default());
        decoder.read_file(Arc::new(File { text: text.into(), failure: None }), "f", 2, &mut seen).unwrap();
        let seen: Vec<_> = seen.0.iter().map(|(line, text)| (line - 1, text.as_str())).collect();
        assert_eq!(seen, expected, "shifted by {shift}");
    }
}

#[test]
fn csv_records_do_not_depend_on_block_boundaries() {
    let text = "1,\"a\n9,b\"\r\n2\tc,d\nx,e\n3,f,g\n4,\"h\"i\n5,\"j\tk\"\n6,\"open\n7,l";
    let expected = [
        (1, "1|a\n9,b"),
        (3, "!2\tc,d"),
        (4, "!x,e"),
        (5, "!3,f,g"),
        (6, "!4,\"h\"i"),
        (7, "5|j\tk"),
        (8, "!6,\"open"),
        (9, "7|l"),
    ];
    check_file(csv(&[]), "\n", text, &expected);
    let crlf = csv(&[("delimiter", ","), ("terminator", "\r\n")]);
    check_file(crlf, "\r\n", "1,a\nb\r\n2,c\rd\r\n3,e\n", &[(1, "1|a\nb"), (3, "2|c\rd"), (4, "3|e")]);
    let custom = csv(&[("delimiter", "||"), ("terminator", "<>"), ("quote", "'"), ("skip", "2")]);
    check_file(custom, "<>", "title<>1||'a||''b'<>2<>3||c\\td|", &[(2, "1|a||'b"), (3, "!2"), (4, "3|c\td|")]);
}

#[test]
fn json_records_do_not_depend_on_block_boundaries() {
    let lines = "{\"id\":1,\"s\":\n{\"id\":2,\"s\":-1.5e+3}{\"id\":3,\"s\":\"\\u00e9\"}\njunk\n{\"id\":4}\n{\"id\":5,\"s\":\"cut";
    let expected =
        [(1, "!{\"id\":1,\"s\":"), (2, "2|-1.5e+3"), (2, "3|é"), (3, "!junk"), (4, "!{\"id\":4}"), (5, "!{\"id\":5,\"s\":\"cut")];
    check_file(RecordFormat::Json, "\n", lines, &expected);
    let damaged = "{\n  \"id\": ?,\n  \"s\":\n  {\"id\": 9, \"s\": 9}\n }";
    let array = format!("[\n {damaged},\n {{\n  \"id\": 1,\n  \"s\": [1, 2]\n }}\n]\n");
    check_file(RecordFormat::Json, "\n", &array, &[(2, &format!("!{damaged}")), (7, "1|[1,2]")]);
}

#[test]
fn a_truncated_message_does_not_affect_its_neighbours() {
    for (format, whole, shortest) in [(RecordFormat::Json, r#"{"id":1,"s":"a b"}"#, 1), (csv(&[]), r#"1,"a b""#, 3)] {
        let (mut messages, mut expected, mut seen) = (Messages::default(), vec![], Seen::default());
        for (offset, length) in (0u32..).step_by(3).zip((shortest..whole.len()).flat_map(|cut| [cut, whole.len()])) {
            let (start, message) = (messages.bytes.len(), &whole[..length]);
            messages.bytes.extend_from_slice(message.as_bytes());
            messages.entries.push((offset.into(), start..start + length));
            let record = if message == whole { "1|a b".to_owned() } else { format!("!{}", message.trim_end()) };
            expected.push((u64::from(offset), record));
        }
        decoder(format).read_messages(&messages, &mut seen).unwrap();
        assert_eq!(seen.0.iter().map(|(offset, text)| (*offset, text.trim_end().to_owned())).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_failure_of_the_source_is_never_bad_data() {
    for format in [csv(&[]), RecordFormat::Json, RecordFormat::Parquet, RecordFormat::Avro { registry: None, schema: None }] {
        let (decoder, mut seen) = (decoder(format), Seen::default());
        let mut read = |failure: fn() -> io::Result<Vec<u8>>| {
            decoder.read_file(Arc::new(File { text: vec![b'x'; 100], failure: Some(failure) }), "f", 1, &mut seen)
        };
        assert!(matches!(read(|| Err(io::ErrorKind::InvalidData.into())), Err(Error::Unavailable(_))));
        assert!(matches!(read(|| Err(io::Error::other(Error::Denied("expired".into())))), Err(Error::Denied(_))));
        assert!(matches!(read(|| Ok(vec![])), Err(Error::Changed(_))));
        assert!(seen.0.is_empty());
    }
}

#[test]
fn the_budget_limits_the_size_of_a_record() {
    let read = |format, text: String| {
        let mut seen = Seen::default();
        let file = Arc::new(File { text: text.into(), failure: None });
        decoder_with(format, false, &[], 256 << 10).read_file(file, "f", 2, &mut seen).unwrap();
        seen.0
    };
    let document = |length| format!(r#"{{"id":1,"s":"{}"}}"#, "x".repeat(length));
    assert_eq!(read(RecordFormat::Json, document(32_000))[0].1.len(), 32_002);
    assert_eq!(read(RecordFormat::Json, document(300_000)), [(0, "!".to_owned())]);
    let seen = read(csv(&[]), format!("1,a\n2,\"b\n{}", format!("3,{}\n", "c".repeat(1000)).repeat(300)));
    assert_eq!((seen.len(), seen[1].1.as_str()), (302, "!2,\"b"));
}

#[test]
fn notices_are_bounded_and_name_no_position() {
    let notices = |format, implicit, text: &str| {
        let decoder = decoder_with(format, implicit, &[], usize::MAX);
        growth::Reading::whole(&decoder, text.as_bytes());
        decoder.notices()
    };
    let unmapped = ["field 'x' is not loaded, because it matches no column"];
    assert_eq!(notices(csv(&[]), true, "id,x,s\n1,2,3\n"), unmapped);
    assert_eq!(notices(RecordFormat::Json, true, &"{\"ID\":1,\"x\":\n{\"y\":1}}\n".repeat(50)), unmapped);
    let varying = String::from_iter((0..100).map(|key| format!("{{\"id\":1,\"s\":1,\"k{key}\":1}}\n")));
    assert_eq!([true, false].map(|implicit| notices(RecordFormat::Json, implicit, &varying).len()), [32, 0]);
    assert_eq!(["s,id\n1,2\n", "id,s\n1,2\n"].map(|text| notices(csv(&[("skip", "1")]), true, text).len()), [1, 0]);
}
