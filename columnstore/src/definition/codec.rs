//! Table definitions as Cap'n Proto messages, for the manifest, the log and other nodes.

use capnp::message::{Builder, ReaderOptions};
use stoa_schema::manifest_capnp::{self, check, column, table, unique_key};
use stoa_types::Collation;
use stoa_types::declarations::Declarations;

use super::alter::{Layout, StoredColumn};
use super::computed::{Check, Computed};
use super::indexes::{IndexDef, Revision};
use super::kind::TableKind;
use super::materialized::MaterializedView;
use super::pipeline::PipelineDef;
use super::row_policies::RowPolicy;
use super::schema_change::TableState;
use super::ttl::Ttl;
use super::{BitmapIndex, ColumnDef, TableDef, UniqueKey, declarations};
use crate::values::types::{read_type, write_type};
use crate::{Error, Result};

/// The bit of `Table.required` for a TTL.
const REQUIRES_TTL: u64 = 1;
/// The bit for unique keys on column prefixes.
const REQUIRES_PREFIXES: u64 = 64;
/// The bit for a pipeline.
const REQUIRES_PIPELINE: u64 = 128;
/// The bit for materialized views.
const REQUIRES_VIEWS: u64 = 256;
/// The bit for the definitions of format version 5.
pub(crate) const REQUIRES_VERSION_5: u64 = 1024;
/// The bit for keys that compare JSON by value.
const REQUIRES_JSON_KEYS: u64 = 2048;
/// The bit for files whose types are narrower than their columns.
const REQUIRES_WIDENING: u64 = 4096;
/// The bit for [`TableKind::GlobalKey`].
const REQUIRES_KEY_TABLE: u64 = 8192;
/// The bit for row policies.
const REQUIRES_ROW_POLICIES: u64 = 16384;
/// The bit for [`TableKind::IngestKeys`].
const REQUIRES_INGEST_KEYS: u64 = 32768;
/// The bit for [`super::pipeline::is_withheld`].
const REQUIRES_WITHHOLDING: u64 = 65536;
/// The bits that this release knows.
const KNOWN: u64 = REQUIRES_TTL
    | REQUIRES_INDEXES
    | REQUIRES_NATIVE
    | REQUIRES_PREFIXES
    | REQUIRES_PIPELINE
    | REQUIRES_VIEWS
    | REQUIRES_VERSION_5
    | REQUIRES_JSON_KEYS
    | REQUIRES_WIDENING
    | REQUIRES_KEY_TABLE
    | REQUIRES_ROW_POLICIES
    | REQUIRES_INGEST_KEYS
    | REQUIRES_WITHHOLDING;
/// The bit for the types and encodings of format version 4.
pub(crate) const REQUIRES_NATIVE: u64 = 4;

/// The message of a table's definition, which [`decode_definition`] reads.
#[must_use]
pub fn encode_definition(def: &TableDef) -> Vec<u8> {
    let mut message = Builder::new_default();
    write_definition(def, message.init_root::<table::Builder<'_>>());
    capnp::serialize::write_message_to_words(&message)
}

/// The definition of a message, checked; its number of partitions is 0.
///
/// # Errors
/// [`Error::Invalid`] if the bytes are none, or no such table can be stored.
pub fn decode_definition(bytes: &[u8]) -> Result<TableDef> {
    let invalid = |e: capnp::Error| Error::Invalid(format!("a table's definition cannot be read ({e})"));
    let mut options = ReaderOptions::new();
    options.traversal_limit_in_words(Some(bytes.len().saturating_mul(2)));
    let message = capnp::serialize::read_message(bytes, options).map_err(invalid)?;
    let from = message.get_root::<table::Reader<'_>>().map_err(invalid)?;
    let def = read_definition(from, 0).map_err(invalid)?.map_err(Error::Invalid)?;
    Ok(def)
}

/// As [`encode_definition`], for the definition of an uncommitted change, which may ask to keep the table's revision.
#[must_use]
pub fn encode_proposed(def: &TableDef) -> Vec<u8> {
    let mut def = def.clone();
    def.layout.revision = def.layout.revision.committed();
    encode_definition(&def)
}

/// The inverse of [`encode_proposed`].
///
/// # Errors
/// As [`decode_definition`].
pub fn decode_proposed(bytes: &[u8]) -> Result<TableDef> {
    let mut def = decode_definition(bytes)?;
    def.layout.revision = def.layout.revision.kept().map_or(Revision::OfVersion, Revision::Keeping);
    Ok(def)
}

pub(crate) fn write_definition(def: &TableDef, mut to: table::Builder<'_>) {
    to.set_name(&def.name);
    to.set_required(flag_bits(def));
    to.set_reference(def.reference);
    to.set_one_nan(def.layout.nans_by_value);
    to.set_next_column(def.layout.next);
    to.set_version(def.layout.version);
    to.set_identity(def.layout.identity);
    to.set_state(stored_state(def.layout.state));
    let former = &def.layout.former_names;
    if !former.is_empty() {
        let mut names = to.reborrow().init_former_names(former.len() as u32);
        former.iter().enumerate().for_each(|(i, name)| names.set(i as u32, name.as_str()));
    }
    if let Some(ttl) = def.ttl() {
        let required = to.reborrow().get_required();
        to.set_required(required | REQUIRES_TTL);
        ttl.write(to.reborrow().init_ttl());
    }
    if let Some(pipeline) = def.pipeline() {
        let required = to.reborrow().get_required();
        to.set_required(required | REQUIRES_PIPELINE);
        pipeline.write(to.reborrow().init_pipeline());
    }
    def.collation().iter().for_each(|collation| to.set_collation(collation.name()));
    let extended = def.has_rules();
    let mut columns = to.reborrow().init_columns(def.columns.len() as u32);
    for (i, column) in def.columns.iter().enumerate() {
        let mut out = columns.reborrow().get(i as u32);
        out.set_name(&column.name);
        write_type(&column.ty, out.reborrow().init_type());
        out.set_nullable(column.nullable);
        out.set_series_timestamp(def.series_timestamp() == Some(i));
        out.set_sql_type(kind_marker(def.kind()).filter(|_| i == 0).unwrap_or(&column.sql_type));
        let index = match column.bitmap_index {
            BitmapIndex::Auto => manifest_capnp::BitmapIndex::Auto,
            BitmapIndex::Declared => manifest_capnp::BitmapIndex::Declared,
            BitmapIndex::None => manifest_capnp::BitmapIndex::None,
        };
        out.set_bitmap_index(if extended { manifest_capnp::BitmapIndex::Extended } else { index });
        out.set_index(if extended { index } else { manifest_capnp::BitmapIndex::Auto });
        if let Some(StoredColumn { number, initial, computed }) = def.layout.columns.get(i) {
            out.set_number(*number);
            initial.iter().for_each(|blob| out.set_initial(blob));
            if let Some(computed) = computed {
                let (kind, expression) = computed.stored();
                out.set_computed(kind);
                out.set_expression(expression);
            }
        }
    }
    let mut checks = to.reborrow().init_checks(def.checks.len() as u32);
    for (i, check) in def.checks.iter().enumerate() {
        let mut out = checks.reborrow().get(i as u32);
        out.set_name(&check.name);
        out.set_condition(&check.condition);
    }
    let mut shard_key = to.reborrow().init_shard_key(def.shard_key.len() as u32);
    def.shard_key.iter().enumerate().for_each(|(i, ordinal)| shard_key.set(i as u32, *ordinal));
    let mut sort_key = to.reborrow().init_sort_key(def.sort_key.len() as u32);
    def.sort_key.iter().enumerate().for_each(|(i, ordinal)| sort_key.set(i as u32, *ordinal));
    write_indexes(def, to.reborrow());
    let mut keys = to.init_unique_keys(def.unique_keys.len() as u32);
    (0..).zip(&def.unique_keys).for_each(|(i, key)| write_key(&key.name, &key.columns, keys.reborrow().get(i)));
}

/// The bits of `Table.required` that go with no other field.
fn flag_bits(def: &TableDef) -> u64 {
    let flags = [
        (def.uses_native_types(), REQUIRES_NATIVE),
        (def.layout.widened, REQUIRES_WIDENING),
        (def.layout.json_by_value, REQUIRES_JSON_KEYS),
        (def.layout.withheld, REQUIRES_WITHHOLDING),
        (def.needs_version_5(), REQUIRES_VERSION_5),
    ];
    let kinds = KIND_BITS.map(|(kind, bit)| (kind == def.kind(), bit));
    flags.into_iter().chain(kinds).filter(|(is_set, _)| *is_set).fold(0, |bits, (_, bit)| bits | bit)
}

/// The kinds that a bit of `Table.required` marks.
const KIND_BITS: [(TableKind, u64); 2] =
    [(TableKind::GlobalKey, REQUIRES_KEY_TABLE), (TableKind::IngestKeys, REQUIRES_INGEST_KEYS)];

fn write_key(name: &str, ordinals: &[u32], mut to: unique_key::Builder<'_>) {
    to.set_name(name);
    let mut columns = to.init_columns(ordinals.len() as u32);
    ordinals.iter().enumerate().for_each(|(i, ordinal)| columns.set(i as u32, *ordinal));
}

/// The bit of `Table.required` for secondary indexes.
const REQUIRES_INDEXES: u64 = 2;

fn write_indexes(def: &TableDef, mut to: table::Builder<'_>) {
    to.set_revision(def.layout.revision.kept().unwrap_or(0));
    let (views, policies) = (def.materialized_views(), def.row_policies());
    if *def.declarations() != Declarations::default() || !views.is_empty() || !policies.is_empty() {
        let required = to.reborrow().get_required() | if views.is_empty() { 0 } else { REQUIRES_VIEWS };
        let required = required | if policies.is_empty() { 0 } else { REQUIRES_ROW_POLICIES };
        to.set_required(required | if def.has_unique_prefix() { REQUIRES_PREFIXES } else { 0 });
        let mut declared = to.reborrow().init_declarations();
        declarations::codec::write(def.declarations(), declared.reborrow());
        if !policies.is_empty() {
            let mut list = declared.reborrow().init_row_policies(policies.len() as u32);
            (0..).zip(policies).for_each(|(i, policy)| policy.write(list.reborrow().get(i)));
        }
        if !views.is_empty() {
            let mut list = declared.init_materialized_views(views.len() as u32);
            (0..).zip(views).for_each(|(i, view)| view.write(list.reborrow().get(i)));
        }
    }
    if !def.indexes().is_empty() {
        let required = to.reborrow().get_required();
        to.set_required(required | REQUIRES_INDEXES);
        let mut indexes = to.init_indexes(def.indexes().len() as u32);
        (0..).zip(def.indexes()).for_each(|(i, index)| write_key(&index.name, &index.columns, indexes.reborrow().get(i)));
    }
}

fn read_indexes(from: table::Reader<'_>, layout: &mut Layout) -> capnp::Result<()> {
    *layout.declarations = declarations::codec::read(from.get_declarations()?)?;
    for index in from.get_indexes()? {
        let UniqueKey { name, columns } = read_key(index)?;
        layout.indexes.push(IndexDef { name, columns });
    }
    layout.revision = Some(from.get_revision()).filter(|kept| *kept > 0).map_or(Revision::OfVersion, Revision::Kept);
    Ok(())
}

/// What is stored in place of the declared type of the first column.
fn kind_marker(kind: TableKind) -> Option<&'static str> {
    match kind {
        TableKind::Table | TableKind::Pipeline | TableKind::GlobalKey | TableKind::IngestKeys => None,
        TableKind::Sequence { owned: false } => Some("SEQUENCE"),
        TableKind::Sequence { owned: true } => Some("IDENTITY"),
    }
}

/// The inverse of [`kind_marker`]; restores the declared type.
fn take_kind(first: &mut ColumnDef) -> TableKind {
    let owned = match first.sql_type.as_str() {
        "SEQUENCE" => false,
        "IDENTITY" => true,
        _ => return TableKind::Table,
    };
    "BIGINT".clone_into(&mut first.sql_type);
    TableKind::Sequence { owned }
}

fn stored_state(state: TableState) -> manifest_capnp::TableState {
    match state {
        TableState::Live => manifest_capnp::TableState::Live,
        TableState::Staged => manifest_capnp::TableState::Staged,
        TableState::Locked => manifest_capnp::TableState::Locked,
        TableState::Renaming => manifest_capnp::TableState::Renaming,
    }
}

fn read_state(state: manifest_capnp::TableState) -> TableState {
    match state {
        manifest_capnp::TableState::Live => TableState::Live,
        manifest_capnp::TableState::Staged => TableState::Staged,
        manifest_capnp::TableState::Locked => TableState::Locked,
        manifest_capnp::TableState::Renaming => TableState::Renaming,
    }
}

fn read_key(from: unique_key::Reader<'_>) -> capnp::Result<UniqueKey> {
    Ok(UniqueKey { name: from.get_name()?.to_string()?, columns: from.get_columns()?.iter().collect() })
}

fn read_check(from: check::Reader<'_>) -> capnp::Result<Check> {
    Ok(Check { name: from.get_name()?.to_string()?, condition: from.get_condition()?.to_string()? })
}

fn read_index(from: column::Reader<'_>) -> capnp::Result<BitmapIndex> {
    let index = match from.get_bitmap_index()? {
        manifest_capnp::BitmapIndex::Extended => from.get_index()?,
        index => index,
    };
    Ok(match index {
        manifest_capnp::BitmapIndex::Auto | manifest_capnp::BitmapIndex::Extended => BitmapIndex::Auto,
        manifest_capnp::BitmapIndex::Declared => BitmapIndex::Declared,
        manifest_capnp::BitmapIndex::None => BitmapIndex::None,
    })
}

/// The outer error is the message's, the inner one the content's.
pub(crate) fn read_definition(from: table::Reader<'_>, partitions: u32) -> capnp::Result<std::result::Result<TableDef, String>> {
    if from.get_required() & !KNOWN != 0 {
        return Ok(Err(format!("table '{}' needs a later version of Stoa", from.get_name()?.to_string()?)));
    }
    let mut columns = Vec::new();
    let former_names =
        from.get_former_names()?.iter().map(|name| Ok(name?.to_string()?)).collect::<capnp::Result<Vec<String>>>()?;
    let (state, identity) = (read_state(from.get_state()?), from.get_identity());
    let mut layout =
        Layout { next: from.get_next_column(), version: from.get_version(), former_names, state, identity, ..Layout::default() };
    read_indexes(from, &mut layout)?;
    layout.collation = Collation::named(from.get_collation()?.to_str()?);
    layout.json_by_value = from.get_required() & REQUIRES_JSON_KEYS != 0;
    layout.widened = from.get_required() & REQUIRES_WIDENING != 0;
    layout.withheld = from.get_required() & REQUIRES_WITHHOLDING != 0;
    layout.nans_by_value = from.get_one_nan();
    if from.has_ttl() {
        layout.ttl = Some(Box::new(Ttl::read(from.get_ttl()?)?));
    }
    for column in from.get_columns()? {
        let ty = match read_type(column.get_type()?) {
            Ok(ty) => ty,
            Err(what) => return Ok(Err(what)),
        };
        if column.get_series_timestamp() {
            layout.series = Some(columns.len() as u32);
        }
        columns.push(ColumnDef {
            name: column.get_name()?.to_string()?,
            ty,
            nullable: column.get_nullable(),
            bitmap_index: read_index(column)?,
            sql_type: column.get_sql_type()?.to_string()?,
        });
        if layout.next > 0 {
            let initial = column.get_initial()?;
            let initial = (!initial.is_empty()).then(|| initial.into());
            let computed = Computed::read(column.get_computed()?, column.get_expression()?.to_string()?);
            layout.columns.push(StoredColumn { number: column.get_number(), initial, computed });
        }
    }
    let marked = KIND_BITS.iter().find(|(_, bit)| from.get_required() & bit != 0).map(|(kind, _)| *kind);
    layout.kind = marked.or_else(|| columns.first_mut().map(take_kind)).unwrap_or_default();
    layout.row_policies =
        from.get_declarations()?.get_row_policies()?.iter().map(RowPolicy::read).collect::<capnp::Result<_>>()?;
    let def = TableDef {
        name: from.get_name()?.to_string()?,
        columns,
        shard_key: from.get_shard_key()?.iter().collect(),
        sort_key: from.get_sort_key()?.iter().collect(),
        unique_keys: from.get_unique_keys()?.iter().map(read_key).collect::<capnp::Result<_>>()?,
        checks: from.get_checks()?.iter().map(read_check).collect::<capnp::Result<_>>()?,
        reference: from.get_reference(),
        partitions,
        layout,
    };
    let def = if from.has_pipeline() { def.with_pipeline(PipelineDef::read(from.get_pipeline()?)?) } else { def };
    let views = from.get_declarations()?.get_materialized_views()?;
    let def = def.with_materialized_views(views.iter().map(MaterializedView::read).collect::<capnp::Result<_>>()?);
    Ok(def.check().map(|()| def).map_err(|e| e.to_string()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray, Float64Array};
    use arrow::datatypes::{DataType, Float64Type};

    use super::*;

    #[test]
    fn released_keys_keep_the_bits_of_nans() {
        let (name, sql_type) = ("x".to_owned(), "DOUBLE".to_owned());
        let column = ColumnDef { name, ty: DataType::Float64, nullable: false, bitmap_index: BitmapIndex::None, sql_type };
        let unique_keys = vec![UniqueKey { name: "x".into(), columns: vec![0] }];
        let mut def =
            TableDef { name: "t".into(), columns: vec![column], shard_key: vec![0], unique_keys, ..TableDef::default() };
        let stored_bits = |def: &TableDef| {
            let mut columns: [ArrayRef; 1] = [Arc::new(Float64Array::from(vec![-f64::NAN]))];
            decode_definition(&encode_definition(def)).unwrap().unify_key_nans(&mut columns);
            columns[0].as_primitive::<Float64Type>().value(0).to_bits()
        };
        assert_eq!(stored_bits(&def), (-f64::NAN).to_bits());
        def.key_nans_by_value();
        assert_eq!(stored_bits(&def), f64::NAN.to_bits());
        assert!(!def.needs_version_5());
    }

    #[test]
    fn sequences_keep_their_released_encoding() {
        let declared = |sql_type: &str| {
            let (name, sql_type) = ("last_value".to_owned(), sql_type.to_owned());
            let column = ColumnDef { name, ty: DataType::Int64, nullable: false, bitmap_index: BitmapIndex::None, sql_type };
            TableDef { name: "s".into(), columns: vec![column], ..TableDef::default() }
        };
        for (marker, owned) in [("SEQUENCE", false), ("IDENTITY", true)] {
            let released = encode_definition(&declared(marker));
            let sequence = declared("BIGINT").with_kind(TableKind::Sequence { owned });
            assert_eq!(encode_definition(&sequence), released);
            assert_eq!(decode_definition(&released).unwrap(), sequence);
        }
    }
}
