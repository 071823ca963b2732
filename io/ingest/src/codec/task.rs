//! The message that gives a leaf its share of a batch.

use capnp::{message, serialize, struct_list};
use stoa_functions::internal::CastDialect;
use stoa_plan::internal::MessageAttribute;
use stoa_plan::pipeline::{RecordFormat, SourceKind};
use stoa_schema::ingest_capnp as wire;

use super::position::{read_position, write_position};
use super::{MAX_BYTES, decode, optional_text, text};
use crate::internal::{FileSlice, Slice, StreamSpec, Task};
use crate::{
    CheckSpec, ComputedValue, Error, FieldSpec, FileVersion, FormatSpec, OffsetRange, Properties, Result, SkipErrors, SourceSpec,
    TransformSpec,
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Encodes a task with `slices` in place of its own. The message contains the credentials.
///
/// # Errors
/// If an expression or the message exceeds the limits of the protocol.
pub fn encode_task(task: &Task, slices: &[Slice]) -> Result<Vec<u8>> {
    let mut message = message::Builder::new_default();
    write_task(task, slices, message.init_root()).map_err(|error| Error::Invalid(error.to_string()))?;
    let bytes = serialize::write_message_to_words(&message);
    if bytes.len() > MAX_BYTES {
        return Err(Error::Invalid("the list of slices is too large for one message".into()));
    }
    Ok(bytes)
}

/// Decodes a task.
///
/// # Errors
/// If the message is malformed, or comes from another release.
pub fn decode_task(bytes: &[u8]) -> Result<Task> {
    decode(bytes, |message| read_task(message.get_root()?))
}

fn write_task(task: &Task, slices: &[Slice], mut to: wire::task::Builder<'_>) -> capnp::Result<()> {
    to.set_version(VERSION);
    write_source(&task.source, to.reborrow().init_source());
    write_format(&task.format, to.reborrow().init_format())?;
    write_transform(&task.transform, to.reborrow().init_transform())?;
    write_stream(&task.stream, to.reborrow().init_stream())?;
    to.set_skips_parser(task.skip.parser);
    to.set_skips_constraint(task.skip.constraint);
    to.set_skips_duplicate_key(task.skip.duplicate_key);
    to.set_batch_id(task.batch_id);
    to.set_dialect(task.dialect.encode());
    to.set_root(&task.root[..])?;
    let mut list = to.init_slices(slices.len() as u32);
    for (at, slice) in (0..).zip(slices) {
        write_slice(slice, list.reborrow().get(at));
    }
    Ok(())
}

fn read_task(from: wire::task::Reader<'_>) -> capnp::Result<Task> {
    if text(from.get_version())? != VERSION {
        return Err(capnp::Error::failed("it comes from another release, which may decode records differently".into()));
    }
    let source = read_source(from.get_source()?)?;
    Ok(Task {
        format: read_format(from.get_format()?)?,
        stream: read_stream(from.get_stream()?)?,
        transform: read_transform(from.get_transform()?)?,
        skip: SkipErrors {
            parser: from.get_skips_parser(),
            constraint: from.get_skips_constraint(),
            duplicate_key: from.get_skips_duplicate_key(),
        },
        slices: from.get_slices()?.iter().map(|slice| read_slice(slice, source.kind)).collect::<capnp::Result<_>>()?,
        batch_id: from.get_batch_id(),
        dialect: CastDialect::decode(from.get_dialect()).ok_or_else(|| capnp::Error::failed("its dialect is unknown".into()))?,
        root: from.get_root()?.iter().map(text).collect::<capnp::Result<_>>()?,
        source,
    })
}

fn write_properties<'a>(
    pairs: impl Iterator<Item = (&'a String, &'a String)>,
    mut list: struct_list::Builder<'_, wire::property::Owned>,
) {
    for (at, (name, value)) in (0..).zip(pairs) {
        let mut to = list.reborrow().get(at);
        to.set_name(name);
        to.set_value(value);
    }
}

fn read_properties<T: FromIterator<(String, String)>>(list: struct_list::Reader<'_, wire::property::Owned>) -> capnp::Result<T> {
    list.iter().map(|from| Ok((text(from.get_name())?, text(from.get_value())?))).collect()
}

fn write_source(source: &SourceSpec, mut to: wire::source::Builder<'_>) {
    to.set_kind(match source.kind {
        SourceKind::Fs => wire::SourceKind::Fs,
        SourceKind::S3 => wire::SourceKind::S3,
        SourceKind::Kafka => wire::SourceKind::Kafka,
    });
    to.set_location(&source.location);
    write_properties(source.config.0.iter(), to.reborrow().init_config(source.config.0.len() as u32));
    write_properties(source.credentials.0.iter(), to.init_credentials(source.credentials.0.len() as u32));
}

fn read_source(from: wire::source::Reader<'_>) -> capnp::Result<SourceSpec> {
    Ok(SourceSpec {
        kind: match from.get_kind()? {
            wire::SourceKind::Fs => SourceKind::Fs,
            wire::SourceKind::S3 => SourceKind::S3,
            wire::SourceKind::Kafka => SourceKind::Kafka,
        },
        location: text(from.get_location())?,
        config: Properties(read_properties(from.get_config()?)?),
        credentials: Properties(read_properties(from.get_credentials()?)?),
    })
}

fn write_format(spec: &FormatSpec, mut to: wire::format::Builder<'_>) -> capnp::Result<()> {
    match &spec.format {
        RecordFormat::Csv(options) => {
            write_properties(options.iter().map(|(name, value)| (name, value)), to.reborrow().init_csv(options.len() as u32));
        }
        RecordFormat::Json => to.set_json(()),
        RecordFormat::Parquet => to.set_parquet(()),
        RecordFormat::Avro { registry, schema } => {
            let mut avro = to.reborrow().init_avro();
            if let Some(registry) = registry {
                avro.set_registry(registry);
            }
            if let Some(schema) = schema {
                avro.set_schema(schema);
            }
        }
    }
    to.set_implicit(spec.implicit);
    to.set_zone(&spec.zone);
    let mut fields = to.init_fields(spec.fields.len() as u32);
    for (at, field) in (0..).zip(&spec.fields) {
        let mut to = fields.reborrow().get(at);
        to.set_name(&field.name);
        to.set_column(field.column.as_slice())?;
        to.set_path(&field.path[..])?;
        to.set_optional(field.default.is_some());
        if let Some(Some(default)) = &field.default {
            to.set_default(default);
        }
    }
    Ok(())
}

fn read_format(from: wire::format::Reader<'_>) -> capnp::Result<FormatSpec> {
    let format = match from.which()? {
        wire::format::Csv(options) => RecordFormat::Csv(read_properties(options?)?),
        wire::format::Json(()) => RecordFormat::Json,
        wire::format::Parquet(()) => RecordFormat::Parquet,
        wire::format::Avro(avro) => RecordFormat::Avro {
            registry: optional_text(avro.has_registry(), avro.get_registry())?,
            schema: optional_text(avro.has_schema(), avro.get_schema())?,
        },
    };
    let fields = from.get_fields()?.iter().map(read_field).collect::<capnp::Result<_>>()?;
    Ok(FormatSpec { format, fields, implicit: from.get_implicit(), zone: text(from.get_zone())? })
}

fn read_field(from: wire::field::Reader<'_>) -> capnp::Result<FieldSpec> {
    Ok(FieldSpec {
        name: text(from.get_name())?,
        column: from.get_column()?.iter().next(),
        path: from.get_path()?.iter().map(text).collect::<capnp::Result<_>>()?,
        default: from.get_optional().then_some(optional_text(from.has_default(), from.get_default())?),
    })
}

fn write_stream(spec: &StreamSpec, mut to: wire::stream::Builder<'_>) -> capnp::Result<()> {
    spec.key.iter().try_for_each(|key| write_format(key, to.reborrow().init_key()))?;
    to.set_delete_when(spec.delete_when.as_slice())?;
    to.set_tombstones_delete(spec.tombstones_delete);
    to.set_is_debezium(spec.is_debezium);
    let mut list = to.init_attributes(spec.attributes.len() as u32);
    for (at, attribute) in (0..).zip(&spec.attributes) {
        let mut to = list.reborrow().get(at);
        match attribute {
            MessageAttribute::Key => to.set_key(()),
            MessageAttribute::Header(name) => to.set_header(name),
            MessageAttribute::Headers => to.set_headers(()),
            MessageAttribute::Timestamp => to.set_timestamp(()),
            MessageAttribute::Partition => to.set_partition(()),
            MessageAttribute::Offset => to.set_offset(()),
        }
    }
    Ok(())
}

fn read_stream(from: wire::stream::Reader<'_>) -> capnp::Result<StreamSpec> {
    let attribute = |from: wire::attribute::Reader<'_>| {
        Ok(match from.which()? {
            wire::attribute::Key(()) => MessageAttribute::Key,
            wire::attribute::Header(name) => MessageAttribute::Header(text(name)?),
            wire::attribute::Headers(()) => MessageAttribute::Headers,
            wire::attribute::Timestamp(()) => MessageAttribute::Timestamp,
            wire::attribute::Partition(()) => MessageAttribute::Partition,
            wire::attribute::Offset(()) => MessageAttribute::Offset,
        })
    };
    Ok(StreamSpec {
        key: from.has_key().then(|| read_format(from.get_key()?)).transpose()?,
        attributes: from.get_attributes()?.iter().map(attribute).collect::<capnp::Result<_>>()?,
        delete_when: from.get_delete_when()?.iter().next(),
        tombstones_delete: from.get_tombstones_delete(),
        is_debezium: from.get_is_debezium(),
    })
}

fn write_transform(spec: &TransformSpec, mut to: wire::transform::Builder<'_>) -> capnp::Result<()> {
    let mut values = to.reborrow().init_values(spec.values.len() as u32);
    for (at, value) in (0..).zip(&spec.values) {
        let mut to = values.reborrow().get(at);
        to.set_column(value.column.as_slice())?;
        to.set_query(&stoa_plan::codec::encode(&value.query).map_err(|error| capnp::Error::failed(error.to_string()))?);
    }
    let mut checks = to.reborrow().init_checks(spec.checks.len() as u32);
    for (at, check) in (0..).zip(&spec.checks) {
        let mut to = checks.reborrow().get(at);
        to.set_slot(check.slot);
        to.set_condition(&check.condition);
    }
    to.set_filter(spec.filter.as_slice())?;
    to.set_columns(&spec.columns[..])
}

fn read_transform(from: wire::transform::Reader<'_>) -> capnp::Result<TransformSpec> {
    let (mut values, mut checks) = (vec![], vec![]);
    for value in from.get_values()? {
        let query = stoa_plan::codec::decode(value.get_query()?).map_err(|error| capnp::Error::failed(error.to_string()))?;
        values.push(ComputedValue { column: value.get_column()?.iter().next(), query });
    }
    for check in from.get_checks()? {
        checks.push(CheckSpec { slot: check.get_slot(), condition: text(check.get_condition())? });
    }
    Ok(TransformSpec { values, filter: from.get_filter()?.iter().next(), columns: from.get_columns()?.iter().collect(), checks })
}

fn write_slice(slice: &Slice, to: wire::slice::Builder<'_>) {
    match slice {
        Slice::File(FileSlice { file, inode, start, is_complete }) => {
            let mut to = to.init_file();
            to.set_name(&file.name);
            to.set_size(file.size);
            to.set_version(&file.version);
            to.set_inode(inode.unwrap_or(0));
            to.set_is_incomplete(!is_complete);
            write_position(start, to.init_start());
        }
        Slice::Offsets(range, epoch) => {
            let mut to = to.init_offsets();
            to.set_leader_epoch(epoch.unwrap_or(-1));
            to.set_partition(range.partition);
            to.set_start(range.offsets.start);
            to.set_end(range.offsets.end);
            to.set_max_bytes(range.max_bytes);
        }
    }
}

fn read_slice(from: wire::slice::Reader<'_>, source: SourceKind) -> capnp::Result<Slice> {
    match (from.which()?, source) {
        (wire::slice::File(file), SourceKind::Fs | SourceKind::S3) => Ok(Slice::File(FileSlice {
            file: FileVersion { name: text(file.get_name())?, size: file.get_size(), version: text(file.get_version())? },
            inode: Some(file.get_inode()).filter(|inode| *inode != 0),
            start: read_position(file.get_start()?)?,
            is_complete: !file.get_is_incomplete(),
        })),
        (wire::slice::Offsets(range), SourceKind::Kafka) => {
            let (partition, offsets) = (range.get_partition(), range.get_start()..range.get_end());
            // Negative numbers have special meanings to Kafka clients.
            if partition < 0 || offsets.start < 0 || offsets.end < offsets.start {
                return Err(capnp::Error::failed(format!("invalid offsets {offsets:?} of partition {partition}")));
            }
            let epoch = Some(range.get_leader_epoch()).filter(|epoch| *epoch >= 0);
            Ok(Slice::Offsets(OffsetRange { partition, offsets, max_bytes: range.get_max_bytes() }, epoch))
        }
        _ => Err(capnp::Error::failed("a slice does not match its source".into())),
    }
}
