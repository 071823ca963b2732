//! Maps the Arrow batches of Parquet and Avro to fields.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StructArray, UInt32Array, new_null_array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType as Arrow, Field};
use arrow::error::ArrowError;
use stoa_files::decode::TypedColumn;
use stoa_files::internal::name_position;
use stoa_files::{fitted, taken};
use stoa_functions::Zone;
use stoa_functions::internal::{CastDialect, CastRules};
use stoa_plan::DataType;

use super::avro::unions;
use super::fields::{BatchBuilder, Converted, Fields, Target, failed, reason, retain};
use super::memory::excerpt;
use super::sink::deliver;
use super::{Locate, NO_MATCHING_FIELD, RecordSink};
use crate::{RejectKind, Rejected, Result};

/// A row as a JSON object, or nothing if a value has no JSON form.
pub(crate) fn row_json(batch: &RecordBatch, row: usize) -> Vec<u8> {
    let record: ArrayRef = Arc::new(StructArray::from(batch.slice(row, 1)));
    taken(&record).map(|json| excerpt(json.as_string_view().value(0).as_bytes())).unwrap_or_default()
}

/// The position of a name. An exact match takes precedence over one in another case.
fn position<'a>(names: impl Iterator<Item = &'a String> + Clone, wanted: &str) -> Option<usize> {
    names.clone().position(|name| name == wanted).or_else(|| name_position(names, wanted))
}

/// The column in which the path of a field starts.
pub(super) fn root(columns: &[TypedColumn], target: &Target) -> Option<usize> {
    position(columns.iter().map(|column| column.field().name()), target.path.first()?)
}

/// Reports the columns that no field takes, unless a field list chose the fields.
pub(super) fn report_unmapped(columns: &[TypedColumn], fields: &Fields) {
    if fields.implicit {
        let roots = Vec::from_iter(fields.targets.iter().filter_map(|target| root(columns, target)));
        let unmapped = (0..columns.len()).filter(|at| !roots.is_empty() && !roots.contains(at));
        unmapped.for_each(|at| fields.notices.unmapped(columns[at].field().name()));
    }
}

/// Reports strings whose time zone offsets their column drops.
fn report_offsets(values: &ArrayRef, target: &Target, fields: &Fields) {
    let is_string = matches!(values.data_type(), Arrow::Utf8 | Arrow::LargeUtf8 | Arrow::Utf8View | Arrow::Dictionary(..));
    if is_string
        && target.ty == DataType::Timestamp
        && let Ok(texts) = cast(values, &Arrow::Utf8View)
        && target
            .discards_offset(&Vec::from_iter(texts.as_string_view().iter().map(|text| text.map(str::as_bytes))), fields.casts)
    {
        fields.notices.discarded_offset(&target.column.name);
    }
}

/// The values at a path.
struct Found {
    column: TypedColumn,
    values: ArrayRef,
    /// The rows that lack the path, in order.
    absent: Vec<usize>,
}

impl Found {
    fn new(values: ArrayRef, absent: Vec<usize>) -> Found {
        Found { column: TypedColumn::new(Arc::new(Field::new("", values.data_type().clone(), true))), values, absent }
    }

    fn nothing(rows: usize) -> Found {
        Found::new(new_null_array(&Arrow::Null, rows), (0..rows).collect())
    }

    fn at_path(columns: &[TypedColumn], batch: &RecordBatch, target: &Target) -> std::result::Result<Found, ArrowError> {
        if unions::is_root(batch) {
            let whole = Found { column: columns[0].clone(), values: batch.column(0).clone(), absent: vec![] };
            return target.path.iter().try_fold(whole, |found, name| found.member(name, target.has_default()));
        }
        if target.path.is_empty() {
            return Ok(Found::new(Arc::new(StructArray::from(batch.clone())), vec![]));
        }
        let Some(at) = root(columns, target) else { return Ok(Found::nothing(batch.num_rows())) };
        let found = Found { column: columns[at].clone(), values: batch.column(at).clone(), absent: vec![] };
        target.path[1..].iter().try_fold(found, |found, name| found.member(name, target.has_default()))
    }

    /// A field of a struct, an entry of a map or a branch of an Avro union.
    /// The member of a NULL is absent if there is a default, and otherwise NULL.
    fn member(self, name: &str, has_default: bool) -> std::result::Result<Found, ArrowError> {
        if unions::is_branch(self.column.field(), name) {
            return Ok(self);
        }
        let Found { column, values, mut absent } = self;
        let valid = (0..values.len()).map(|row| values.is_valid(row).then_some(row));
        let (field, children, indices): (_, _, UInt32Array) = match column.field().data_type() {
            Arrow::Struct(fields) if let Some(at) = position(fields.iter().map(|field| field.name()), name) => {
                (&fields[at], values.as_struct().column(at), valid.map(|row| row.map(|row| row as u32)).collect())
            }
            Arrow::Map(entries, _) if let Arrow::Struct(pair) = entries.data_type() => {
                let map = values.as_map();
                let (keys, offsets) = (cast(map.keys(), &Arrow::Utf8View)?, map.value_offsets());
                let keys = keys.as_string_view();
                let entry =
                    |row: usize| (offsets[row] as u32..offsets[row + 1] as u32).rfind(|at| keys.value(*at as usize) == name);
                (&pair[1], map.values(), valid.map(|row| entry(row?)).collect())
            }
            _ => return Ok(Found::nothing(values.len())),
        };
        absent.extend((0..values.len()).filter(|row| indices.is_null(*row) && (has_default || values.is_valid(*row))));
        absent.sort_unstable();
        absent.dedup();
        let values = match indices.null_count() {
            0 if values.as_struct_opt().is_some() => children.clone(),
            nulls if nulls == indices.len() => new_null_array(children.data_type(), nulls),
            _ => take(children, &indices, None)?,
        };
        Ok(Found { column: TypedColumn::new(field.clone()), values, absent })
    }
}

/// Converts values as COPY does. A variable gets text that casts back to the value.
fn convert(column: &TypedColumn, values: &ArrayRef, target: &Target, casts: CastRules) -> Converted {
    if values.logical_null_count() == values.len() {
        return Ok(new_null_array(&target.column.ty, values.len()));
    }
    if let Some(branches) = values.as_struct_opt().filter(|_| unions::is_union(column.field())) {
        let mut converted = vec![];
        for (field, branch) in branches.fields().iter().zip(branches.columns()) {
            converted.push(convert(&TypedColumn::new(field.clone()), branch, target, casts)?);
        }
        return unions::selected(branches, &converted).map_err(reason);
    }
    let is_utc = casts.dialect.has(CastDialect::UTC_RECORDS) && matches!(values.data_type(), Arrow::Timestamp(_, Some(_)));
    let plain = match values.data_type() {
        _ if is_utc && target.column.ty == Arrow::Utf8View => Some(fitted(values, &Arrow::Utf8View)),
        Arrow::Dictionary(_, ty) => Some(cast(values, ty)),
        Arrow::Utf8 | Arrow::LargeUtf8 => Some(cast(values, &Arrow::Utf8View)),
        Arrow::Boolean if target.is_variable => Some(cast(values, &Arrow::Int8)),
        Arrow::Timestamp(_, None) if target.is_variable => {
            let micros = fitted(values, &DataType::Timestamp.to_arrow());
            Some(micros.and_then(|micros| stoa_functions::cast(&micros, &Arrow::Utf8View, false)))
        }
        ty if ty.is_nested() && target.column.ty == Arrow::Binary => Some(taken(values)),
        _ => None,
    };
    if let Some(plain) = plain {
        return convert(column, &plain.map_err(reason)?, target, casts);
    }
    if !target.is_variable {
        let casts = if is_utc { CastRules { zone: Zone::UTC, ..casts } } else { casts };
        return target.typed(column.assign(values, &target.column, casts)?, casts);
    }
    fitted(&column.convert(values, &target.column, casts.zone)?, &Arrow::Utf8View).map_err(reason)
}

/// Takes batches that have the top-level members of records as columns, and passes their fields on.
pub(super) struct Mapper<'a> {
    pub fields: &'a Fields,
    pub sink: &'a mut dyn RecordSink,
}

impl Mapper<'_> {
    /// `columns` describes the columns of `batch`.
    pub fn map(&mut self, columns: &[TypedColumn], batch: &RecordBatch, locate: Locate<'_>) -> Result<()> {
        let (fields, rows) = (self.fields, batch.num_rows());
        let mut builder = BatchBuilder::new(fields, rows);
        report_unmapped(columns, fields);
        // The rows to reject, each with the first field that it lacks.
        let mut missing: Vec<(usize, Option<&Target>)> = vec![];
        if fields.implicit && fields.targets.iter().all(|target| root(columns, target).is_none()) {
            missing.extend((0..rows).map(|row| (row, None)));
        }
        let mut keep = vec![missing.is_empty(); rows];
        for target in &fields.targets {
            let Found { column, values, absent } = Found::at_path(columns, batch, target).map_err(failed)?;
            report_offsets(&values, target, fields);
            builder.push(&|rows| convert(&column, &values.slice(rows.start, rows.len()), target, fields.casts), &absent)?;
            if target.is_required() {
                missing.extend(absent.into_iter().filter(|row| std::mem::take(&mut keep[*row])).map(|row| (row, Some(target))));
            }
        }
        let (batch, mut misfits) = builder.finish()?;
        missing.sort_by_key(|(row, _)| *row);
        let Some(&(before, _)) = missing.first() else { return self.sink.records(batch, misfits, locate) };
        misfits.retain(|misfit| keep[misfit.row]);
        let (batch, kept) = retain(&batch, keep)?;
        for misfit in &mut misfits {
            misfit.row = kept.partition_point(|row| *row < misfit.row);
        }
        let malformed = missing.into_iter().map(|(row, target)| {
            let ((origin, bytes), column) = (locate(row)?, target.map(|target| target.column.name.clone()));
            let reason = target.map_or_else(|| NO_MATCHING_FIELD.to_owned(), Target::missing);
            Ok(Rejected { origin, kind: RejectKind::Parser, column, reason, bytes })
        });
        deliver((batch, misfits), before, malformed, &|row| locate(kept[row]), self.sink)
    }
}
