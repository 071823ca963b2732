//! Decodes Avro as a pipeline does, both as a file and as a message.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef};
use stoa_files::{Cancel, RemoteFile};
use stoa_ingest::format::{Decoder, Locate, Messages, Misfit, RecordSink};
use stoa_ingest::source::SourceAccess;
use stoa_ingest::{Error, FieldSpec, FormatSpec, Properties, Rejected, Result, SourceSpec};
use stoa_plan::DataType;
use stoa_plan::pipeline::{RecordFormat, SourceKind};

/// The paths that are extracted. The empty one is the whole record.
const FIELDS: [(&str, DataType); 5] = [
    ("", DataType::Json),
    ("a", DataType::Int64),
    ("b", DataType::Utf8),
    ("b a", DataType::Decimal { precision: 9, scale: 2 }),
    ("b", DataType::Timestamp),
];
/// Each record that does not fit is converted on its own.
const MAX_RECORDS: usize = 1000;

struct InMemory(Vec<u8>);

impl RemoteFile for InMemory {
    fn size(&self) -> u64 {
        self.0.len() as u64
    }

    fn read(&self, from: u64, length: usize) -> std::io::Result<Vec<u8>> {
        Ok(self.0[from as usize..][..length].to_vec())
    }
}

/// Counts records.
struct Discard(usize);

impl Discard {
    fn add(&mut self, records: usize) -> Result<()> {
        self.0 += records;
        if self.0 < MAX_RECORDS { Ok(()) } else { Err(Error::Invalid("enough records were read".into())) }
    }
}

impl RecordSink for Discard {
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        super::validate(&fields);
        misfits.last().map(|misfit| locate(misfit.row)).transpose()?;
        self.add(fields.num_rows())
    }

    fn reject(&mut self, _: Rejected) -> Result<()> {
        self.add(1)
    }
}

fn decoder(schema: Option<String>) -> Result<Decoder> {
    let (mut table, mut fields) = (TableDef::default(), vec![]);
    for (ordinal, (path, ty)) in (0..).zip(FIELDS) {
        let (name, path) = (format!("c{ordinal}"), path.split_whitespace().map(str::to_owned).collect());
        fields.push(FieldSpec { name: name.clone(), column: Some(ordinal), path, default: Some(None) });
        table.columns.push(ColumnDef {
            name,
            ty: ty.to_arrow(),
            nullable: true,
            bitmap_index: BitmapIndex::default(),
            sql_type: ty.name(),
        });
    }
    let spec = FormatSpec { format: RecordFormat::Avro { registry: None, schema }, fields, implicit: false, zone: "UTC".into() };
    let (config, credentials) = (Properties::default(), Properties::default());
    let source = SourceSpec { kind: SourceKind::Fs, location: String::new(), config, credentials };
    Decoder::new(&spec, &table, &source, &SourceAccess::default(), &Cancel::default())
}

/// Without a schema, the bytes are an object container.
pub fn read(schema: Option<&[u8]>, bytes: &[u8]) {
    let decoder = match decoder(schema.map(|text| String::from_utf8_lossy(text).into_owned())) {
        Err(_) if schema.is_some() => return,
        decoder => decoder.unwrap(),
    };
    drop(decoder.read_file(Arc::new(InMemory(bytes.to_vec())), "a.avro", 1, &mut Discard(0)));
    let messages = Messages { partition: 0, bytes: bytes.to_vec(), entries: vec![(0, 0..bytes.len())] };
    drop(decoder.read_messages(&messages, &mut Discard(0)));
}
