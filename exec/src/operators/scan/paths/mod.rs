//! Path columns: the JSON paths and struct fields in a scan's filters and in the projection above it, read from child columns.
//!
//! They get the ordinals that follow the table's. Segments differ in what they shred, so each chooses its own access method and
//! predicates. Evaluating the expression on the whole column is always correct.

mod access;
mod filter;
mod json;

use stoa_columnstore::{Datum, Encoding, Segment, Table};
use stoa_plan::paths::{Path, has_path, replace_paths};
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Scan, ScanColumn, Value};

use super::{ScanInput, stored_columns};
use crate::expression::Expression;
use crate::{Bounds, Layout, LayoutColumn, Result};

pub(super) use access::SegmentPaths;
use filter::PathFilter;
use json::JsonPath;

/// The path columns of a scan.
#[derive(Default)]
pub(crate) struct Paths {
    /// The ordinal of the first.
    first: usize,
    columns: Vec<PathColumn>,
    /// The filters that may become predicates of child columns.
    filters: Vec<PathFilter>,
}

pub(super) struct PathColumn {
    expr: Expr,
    pub field: Field,
    /// The stored column.
    pub ordinal: usize,
    /// The expression over the stored column.
    whole: Expression,
    kind: Kind,
}

enum Kind {
    /// The positions of nested struct fields.
    Field(Vec<usize>),
    Json(Box<JsonPath>),
}

impl Paths {
    /// Replaces the paths in the filters and in `outputs` by new filter columns of the returned scan; `None` if there are no paths.
    pub fn extract(scan: &Scan, outputs: &mut [Expr], input: &ScanInput<'_>) -> Result<Option<(Scan, Paths)>> {
        if !scan.filters.iter().chain(&*outputs).any(has_path) {
            return Ok(None);
        }
        let (mut paths, mut rewritten) = (Paths { first: input.table.def.columns.len(), ..Paths::default() }, scan.clone());
        // Filters that cannot fail run first, whether or not a segment turns them into predicates.
        rewritten.filters.sort_by_cached_key(|filter| input.may_fail(filter));
        let is_free = |id: &ColumnId| scan.columns.iter().chain(&scan.filter_columns).all(|column| column.field.id != *id);
        let mut free = (0..u32::MAX).map(ColumnId).filter(is_free);
        for expr in rewritten.filters.iter_mut().chain(outputs) {
            replace_paths(expr, true, &mut |expr, path| {
                if let Some(known) = paths.columns.iter().find(|known| known.expr == *expr) {
                    return Some(known.field.id);
                }
                let (stored, id) = (stored_columns(scan).find(|column| column.field.id == path.column)?, free.next()?);
                paths.columns.push(PathColumn::new(id, expr, path, stored, input)?);
                Some(id)
            });
        }
        let ordinals = paths.first as u32..;
        rewritten
            .filter_columns
            .extend(paths.columns.iter().zip(ordinals).map(|(path, ordinal)| ScanColumn { ordinal, field: path.field.clone() }));
        for (at, conjunct) in rewritten.filters.iter().enumerate() {
            let read = conjunct.columns();
            if let Some(column) = paths.columns.iter().position(|column| read == [column.field.id]) {
                paths.filters.push(PathFilter::new(at, conjunct, column, &paths.columns[column], input)?);
            }
        }
        Ok(Some((rewritten, paths)))
    }

    pub(super) fn get(&self, ordinal: usize) -> Option<&PathColumn> {
        self.columns.get(ordinal.checked_sub(self.first)?)
    }

    /// Whether a path reads this stored column.
    pub(super) fn reads(&self, ordinal: usize) -> bool {
        self.columns.iter().any(|column| column.ordinal == ordinal)
    }

    pub(super) fn filter_count(&self) -> usize {
        self.filters.len()
    }

    /// The stored column and child path that has exactly the values of a scan column in a segment.
    pub(super) fn locate(&self, segment: &Segment, ordinal: usize) -> Result<Option<(usize, Vec<usize>)>> {
        let Some(column) = self.get(ordinal) else { return Ok(Some((ordinal, vec![]))) };
        Ok(column.child(segment)?.filter(|(_, is_sparse)| !is_sparse).map(|(child, _)| (column.ordinal, child)))
    }
}

impl PathColumn {
    /// `None` leaves the expression, and any error in it, to ordinary evaluation.
    fn new(id: ColumnId, expr: &Expr, path: &Path<'_>, stored: &ScanColumn, input: &ScanInput<'_>) -> Option<PathColumn> {
        let position = |args: &[Expr]| match args {
            [Expr::Literal(Literal { value: Value::Int(at), .. })] => usize::try_from(*at).ok(),
            _ => None,
        };
        let name = stoa_plan::explain::expression(expr, std::slice::from_ref(&stored.field));
        let field = Field { id, name, ty: expr.data_type(), nullable: true };
        let whole = compile(expr, &stored.field, input)?;
        let kind = if path.is_field() {
            Kind::Field(path.calls.iter().map(|(_, args)| position(args)).collect::<Option<_>>()?)
        } else {
            Kind::Json(Box::new(JsonPath::new(expr, path, &field, input)?))
        };
        Some(PathColumn { expr: expr.clone(), field, ordinal: stored.ordinal as usize, whole, kind })
    }

    /// The child that has its values, and whether that child omits rows.
    fn child(&self, segment: &Segment) -> stoa_columnstore::Result<Option<(Vec<usize>, bool)>> {
        match &self.kind {
            Kind::Field(fields) => Ok((segment.child_count(self.ordinal, &[])? > 0).then(|| (fields.clone(), false))),
            Kind::Json(json) => {
                let Some(path) = segment.shredded_path(self.ordinal, &json.keys)?.filter(|path| !path.has_untyped) else {
                    return Ok(None);
                };
                let footer = segment.pin_footer(self.ordinal, &[path.child])?;
                let is_same = json.typed(&path).is_some_and(|typed| typed.keeps_values && typed.is_lossless(footer.zone()));
                Ok(is_same.then(|| (vec![path.child], path.is_sparse)))
            }
        }
    }

    /// What the child columns of all partitions know of its values.
    pub fn layout(&self, table: &Table) -> Result<LayoutColumn> {
        let mut layout = LayoutColumn { without_nulls: true, ..LayoutColumn::new(self.field.clone(), Bounds::default()) };
        let (mut largest, mut is_bounded, mut range) = (0, true, (i128::MAX, i128::MIN));
        for partition in 0..table.partitions.len() {
            for segment in table.scan_units(partition).into_iter().map(|scanned| scanned.segment) {
                if self.field.ty == DataType::Utf8 && segment.rows() > largest {
                    (largest, layout.numbered) = (segment.rows(), self.has_few_strings(&segment)?);
                }
                let Some((child, is_sparse)) = self.child(&segment)? else {
                    (is_bounded, layout.without_nulls) = (false, false);
                    continue;
                };
                let footer = segment.pin_footer(self.ordinal, &child)?;
                let zone = footer.zone();
                layout.without_nulls &= zone.nulls == 0 && !is_sparse;
                match (&zone.min, &zone.max) {
                    (Some(Datum::Int(min)), Some(Datum::Int(max))) => range = (range.0.min(*min), range.1.max(*max)),
                    _ => is_bounded &= zone.is_all_null(),
                }
            }
        }
        layout.bounds.range = Some(range).filter(|(min, max)| is_bounded && min <= max);
        Ok(layout)
    }

    fn has_few_strings(&self, segment: &Segment) -> Result<bool> {
        let Some((child, _)) = self.child(segment)? else { return Ok(false) };
        let footer = segment.pin_footer(self.ordinal, &child)?;
        let stored = footer.stored();
        Ok(stored.encoding == Encoding::Dictionary && stored.distinct * super::STRING_REPEATS <= stored.zone.rows)
    }
}

/// Compiles an expression over one column.
fn compile(expr: &Expr, column: &Field, input: &ScanInput<'_>) -> Option<Expression> {
    Expression::compile(expr, &Layout::of(std::slice::from_ref(column), &[]), input.parameters, input.settings).ok()
}
