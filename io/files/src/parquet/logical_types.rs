//! The logical types of Parquet that the library does not map to Arrow: UUID, JSON and INTERVAL, at any depth.

use std::sync::Arc;

use arrow::datatypes::{DataType as Arrow, Field, FieldRef, Schema, TimeUnit};
use parquet::arrow::ArrowSchemaConverter;
use parquet::arrow::arrow_reader::ArrowReaderMetadata;
use parquet::basic::{ConvertedType, LogicalType, Type as Physical};
use parquet::errors::Result;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use stoa_plan::json_metadata;

use crate::interchange::{PARQUET_INTERVAL, is_native_json, is_uuid};

pub(super) fn has_interval(ty: &Type) -> bool {
    if ty.is_group() {
        return ty.get_fields().iter().any(|field| has_interval(field));
    }
    ty.get_basic_info().converted_type() == ConvertedType::INTERVAL
}

/// The schema with plain bytes in place of intervals, whose months the library would drop.
pub(super) fn intervals_as_bytes(schema: &SchemaDescriptor) -> Result<SchemaDescriptor> {
    let root = map_primitives(&schema.root_schema_ptr(), &mut |leaf| {
        if has_interval(leaf) { annotate(leaf, None, ConvertedType::NONE) } else { Ok(leaf.clone()) }
    });
    root.map(SchemaDescriptor::new)
}

/// The fields of a file, with plain values where the writer had a dictionary of anything but strings. The library cannot restore all of
/// those dictionaries. Times of 96 bits become microseconds, since nanoseconds reach from 1677 to 2262 only.
pub(super) fn decodable_fields(metadata: &ArrowReaderMetadata) -> Vec<FieldRef> {
    let about = metadata.metadata();
    // The library's own writer stores a length before each value of such a binary dictionary, and only its dictionary reader expects one.
    let has_lengths = |leaf: usize| {
        let mut chunks = about.row_groups().iter().filter_map(|group| group.columns().get(leaf));
        let writer = about.file_metadata().created_by().unwrap_or_default();
        ["parquet-rs", "datafusion"].iter().any(|name| writer.starts_with(name))
            || chunks.any(|chunk| chunk.unencoded_byte_array_data_bytes().is_some_and(|bytes| bytes > 0))
    };
    let mut columns = metadata.parquet_schema().columns().iter().enumerate();
    let mut plain = |field: &Field| match (columns.next(), field.data_type()) {
        (Some((leaf, column)), Arrow::Dictionary(_, values))
            if column.physical_type() != Physical::BYTE_ARRAY
                && !(matches!(**values, Arrow::FixedSizeBinary(_)) && has_lengths(leaf)) =>
        {
            field.clone().with_data_type(Arrow::clone(values))
        }
        (Some((_, column)), Arrow::Timestamp(TimeUnit::Nanosecond, zone)) if column.physical_type() == Physical::INT96 => {
            field.clone().with_data_type(Arrow::Timestamp(TimeUnit::Microsecond, zone.clone()))
        }
        _ => field.clone(),
    };
    metadata.schema().fields().iter().map(|field| map_fields(field, &mut plain)).collect()
}

/// The Arrow schema of a file, with its logical types as field metadata.
pub(super) fn to_arrow(schema: &Schema, stored: &SchemaDescriptor) -> Schema {
    let mut columns = stored.columns().iter();
    let mut annotated = |leaf: &Field| {
        let mut field = leaf.clone();
        let Some(column) = columns.next() else { return field };
        let metadata = field.metadata_mut();
        match (column.logical_type_ref(), column.converted_type()) {
            (Some(LogicalType::Uuid), _) => metadata.extend([("ARROW:extension:name".into(), "arrow.uuid".into())]),
            (_, ConvertedType::JSON) => metadata.extend(json_metadata()),
            (_, ConvertedType::INTERVAL) => metadata.extend([(PARQUET_INTERVAL.into(), String::new())]),
            (_, ConvertedType::ENUM) if *leaf.data_type() == Arrow::Binary => field.set_data_type(Arrow::Utf8View),
            _ => {}
        }
        field
    };
    Schema::new(schema.fields().iter().map(|field| map_fields(field, &mut annotated)).collect::<Vec<_>>())
}

/// The Parquet schema for columns whose metadata has their logical types.
pub(crate) fn from_arrow(schema: &Schema) -> Result<SchemaDescriptor> {
    let mut leaves = schema.flattened_fields().into_iter().filter(|field| !field.data_type().is_nested());
    let plain = ArrowSchemaConverter::new().convert(schema)?;
    let root = map_primitives(&plain.root_schema_ptr(), &mut |leaf| match leaves.next() {
        Some(field) if is_uuid(field) => annotate(leaf, Some(LogicalType::Uuid), ConvertedType::NONE),
        Some(field) if is_native_json(field) => annotate(leaf, Some(LogicalType::Json), ConvertedType::JSON),
        _ => Ok(leaf.clone()),
    });
    root.map(SchemaDescriptor::new)
}

fn annotate(leaf: &TypePtr, logical: Option<LogicalType>, converted: ConvertedType) -> Result<TypePtr> {
    let Type::PrimitiveType { basic_info, physical_type, type_length, .. } = &**leaf else { return Ok(leaf.clone()) };
    let builder = Type::primitive_type_builder(leaf.name(), *physical_type).with_length(*type_length);
    builder
        .with_repetition(basic_info.repetition())
        .with_logical_type(logical)
        .with_converted_type(converted)
        .build()
        .map(Arc::new)
}

fn map_primitives(ty: &TypePtr, replace: &mut dyn FnMut(&TypePtr) -> Result<TypePtr>) -> Result<TypePtr> {
    let Type::GroupType { basic_info, fields } = &**ty else { return replace(ty) };
    let fields = fields.iter().map(|field| map_primitives(field, replace)).collect::<Result<_>>()?;
    Ok(Arc::new(Type::GroupType { basic_info: basic_info.clone(), fields }))
}

/// Replaces the scalar fields, in the order of Parquet's leaf columns.
fn map_fields(field: &FieldRef, replace: &mut dyn FnMut(&Field) -> Field) -> FieldRef {
    let ty = match field.data_type() {
        Arrow::List(item) => Arrow::List(map_fields(item, replace)),
        Arrow::LargeList(item) => Arrow::LargeList(map_fields(item, replace)),
        Arrow::ListView(item) => Arrow::ListView(map_fields(item, replace)),
        Arrow::LargeListView(item) => Arrow::LargeListView(map_fields(item, replace)),
        Arrow::FixedSizeList(item, length) => Arrow::FixedSizeList(map_fields(item, replace), *length),
        Arrow::Map(entries, sorted) => Arrow::Map(map_fields(entries, replace), *sorted),
        Arrow::Struct(fields) => Arrow::Struct(fields.iter().map(|field| map_fields(field, replace)).collect()),
        _ => return Arc::new(replace(field)),
    };
    Arc::new(Field::clone(field).with_data_type(ty))
}
