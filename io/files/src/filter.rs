//! Pruning by bounds: which parts of a file, or which of several files, may have rows that pass the filters of a query. A part is left out only
//! if its smallest and largest values exclude every row; the query itself drops the others.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt64Array};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::DataType as ArrowType;
use parking_lot::Mutex;
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Literal, Scan, UnaryOp};

use crate::pushdown::{BoundsFilter, Counters, RuntimeFilter};
use crate::row_filter::{RowFilter, RowFilters};
use crate::zone_map::{Mask, ZoneMap, keeps_order};

/// With more constants, a Bloom filter has a false positive for most row groups.
const MOST_LOOKUPS: usize = 128;

/// The filters of a scan, over columns by their names.
#[derive(Clone, Debug, Default)]
pub struct Filters {
    conjuncts: Vec<Expr>,
    columns: Vec<(ColumnId, String)>,
    /// One for each column that is read; empty: whole values, in the types that they have without `native_types`.
    pub(crate) requests: Vec<ColumnRequest>,
    pub(crate) rows: Option<RowFilters>,
    runtime: Vec<RuntimeFilter>,
    /// The threshold of a top-N, and whether it is descending if row groups may be reordered for it.
    pub(crate) top: Option<(RuntimeFilter, Option<bool>)>,
    /// Shared by all clones.
    pub(crate) counters: Arc<Mutex<Counters>>,
}

/// How a scan reads a column of a file or DataFrame.
#[derive(Clone, Debug)]
pub struct ColumnRequest {
    /// Its position in the table.
    pub ordinal: u32,
    /// Its type with or without `native_types`. One statement can read both.
    pub ty: DataType,
    /// The struct fields that are used, where an empty path is the whole value. Other fields may be returned as NULL.
    pub paths: Vec<Vec<String>>,
}

impl ColumnRequest {
    /// A request for whole values.
    #[must_use]
    pub fn whole(ordinal: u32, ty: DataType) -> ColumnRequest {
        ColumnRequest { ordinal, ty, paths: vec![vec![]] }
    }
}

/// Bounds of a column's values, an element for each part; NULL where they are not known.
#[derive(Clone)]
pub(crate) struct Bounds {
    pub min: ArrayRef,
    pub max: ArrayRef,
    /// NULLs of each part, if that is known.
    pub nulls: Option<UInt64Array>,
}

impl Filters {
    /// Those of a scan of a table whose columns have these names.
    #[must_use]
    pub fn of(scan: &Scan, names: &[String]) -> Filters {
        let named = scan.columns.iter().chain(&scan.filter_columns);
        let columns = named.filter_map(|column| Some((column.field.id, names.get(column.ordinal as usize)?.clone())));
        Filters { conjuncts: scan.filters.clone(), columns: columns.collect(), ..Filters::default() }
    }

    /// Adds a request for each column that is read.
    #[must_use]
    pub fn with_requests(self, requests: Vec<ColumnRequest>) -> Filters {
        Filters { requests, ..self }
    }

    /// Makes a [`crate::Stream`] return only the rows that pass all `filters`, and only its first `returned` columns. Batches may then be
    /// empty. This also enables the selective Parquet decoder, even if there are no filters.
    #[must_use]
    pub fn with_row_filters(self, filters: Vec<Arc<dyn RowFilter>>, returned: usize) -> Filters {
        Filters { rows: Some(RowFilters { all: filters, returned }), ..self }
    }

    /// Adds the runtime filter of a join on a column. `keys`: all values that pass it, if they are few.
    pub fn add_runtime_filter(&mut self, column: Expr, filter: Arc<dyn BoundsFilter>, keys: Option<Vec<Literal>>) {
        if let Some(keys) = keys {
            let list = keys.into_iter().map(Expr::Literal).collect();
            self.conjuncts.push(Expr::InList { input: Box::new(column.clone()), list, negated: false });
        }
        self.runtime.push(RuntimeFilter { column, filter });
    }

    /// Sets the threshold of a top-N, which is checked before each row group. With `descending`, row groups are read in that order.
    pub fn set_top(&mut self, column: Expr, filter: Arc<dyn BoundsFilter>, descending: Option<bool>) {
        self.top = Some((RuntimeFilter { column, filter }, descending));
    }

    /// Lines for EXPLAIN ANALYZE about the Parquet files that were read with these filters.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        self.counters.lock().lines().into()
    }

    /// The columns that must equal one of some constants.
    pub(crate) fn equalities(&self) -> impl Iterator<Item = (&str, Vec<&Literal>)> {
        let all = self.conjuncts.iter().filter_map(equality).filter(|(_, values)| values.len() <= MOST_LOOKUPS);
        all.filter_map(|(id, values)| Some((self.columns.iter().find(|(known, _)| *known == id)?.1.as_str(), values)))
    }

    /// The names of the columns that they are about.
    pub(crate) fn columns(&self) -> Vec<&str> {
        let runtime = self.runtime.iter().map(|filter| &filter.column);
        let used: Vec<ColumnId> = self.conjuncts.iter().chain(runtime).flat_map(Expr::columns).collect();
        self.columns.iter().filter(|(id, _)| used.contains(id)).map(|(_, name)| name.as_str()).collect()
    }

    /// For each of `parts`, whether one of its rows may pass. `bounds` has those of a column by its name, where they are known.
    pub(crate) fn keep(&self, parts: usize, bounds: &dyn Fn(&str) -> Option<Bounds>) -> Vec<bool> {
        let mut kept = vec![true; parts];
        let runtime = self.runtime.iter().filter_map(|filter| filter.may_pass(&self.bounds(&filter.column, bounds)?));
        for mask in self.conjuncts.iter().filter_map(|filter| self.possible(filter, bounds)).chain(runtime) {
            kept.iter_mut().zip(mask).for_each(|(kept, possible)| *kept &= possible);
        }
        kept
    }

    fn possible(&self, filter: &Expr, bounds: &dyn Fn(&str) -> Option<Bounds>) -> Mask {
        let both = |left: &Expr, right: &Expr| (self.possible(left, bounds), self.possible(right, bounds));
        match filter {
            Expr::Binary { op: BinaryOp::And, left, right, .. } => match both(left, right) {
                (Some(left), Some(right)) => Some(left.into_iter().zip(right).map(|(left, right)| left && right).collect()),
                (one, other) => one.or(other),
            },
            Expr::Binary { op: BinaryOp::Or, left, right, .. } => {
                let (left, right) = both(left, right);
                Some(left?.into_iter().zip(right?).map(|(left, right)| left || right).collect())
            }
            Expr::Binary { op, left, right, .. } => match (&**left, &**right) {
                (column, Expr::Literal(literal)) => self.zone_map(column, bounds)?.may_satisfy(*op, literal),
                (Expr::Literal(literal), column) => self.zone_map(column, bounds)?.may_satisfy(op.mirrored()?, literal),
                _ => None,
            },
            Expr::InList { input, list, negated: false } => self.zone_map(input, bounds)?.may_contain(&literals(list)?),
            Expr::Unary { op: UnaryOp::IsNull, input } => self.zone_map(input, bounds)?.may_be_null(),
            _ => None,
        }
    }

    /// The zone map of a column, or of casts of one.
    fn zone_map(&self, expr: &Expr, bounds: &dyn Fn(&str) -> Option<Bounds>) -> Option<ZoneMap> {
        if let Expr::Cast { input, ty, safe } = expr {
            return self.zone_map(input, bounds)?.cast(*ty, *safe);
        }
        let Bounds { min, max, nulls } = self.bounds(expr, bounds)?;
        ZoneMap::new(expr.data_type(), &min, &max, nulls)
    }

    /// The bounds of a column. If a file stores it in another type, they are converted as its rows are.
    pub(crate) fn bounds(&self, column: &Expr, bounds: &dyn Fn(&str) -> Option<Bounds>) -> Option<Bounds> {
        let Expr::Column(id, ty) = column else { return None };
        let found = bounds(&self.columns.iter().find(|(known, _)| known == id)?.1)?;
        if !keeps_order(DataType::from_arrow(found.min.data_type())?, ty.stored()) {
            return None;
        }
        let fitted = |array: &ArrayRef| fitted(array, &ty.to_arrow()).ok();
        Some(Bounds { min: fitted(&found.min)?, max: fitted(&found.max)?, nulls: found.nulls })
    }
}

fn literals(list: &[Expr]) -> Option<Vec<&Literal>> {
    list.iter().map(|value| if let Expr::Literal(literal) = value { Some(literal) } else { None }).collect()
}

/// The column and the constants of `=`, IN, or an OR of these.
fn equality(filter: &Expr) -> Option<(ColumnId, Vec<&Literal>)> {
    let (input, list) = match filter {
        Expr::Binary { op: BinaryOp::Or, left, right, .. } => {
            let (left, right) = (equality(left)?, equality(right)?);
            return (left.0 == right.0).then(|| (left.0, [left.1, right.1].concat()));
        }
        Expr::Binary { op: BinaryOp::Eq, left, right, .. } => match &**left {
            Expr::Literal(_) => (right, std::slice::from_ref(&**left)),
            _ => (left, std::slice::from_ref(&**right)),
        },
        Expr::InList { input, list, negated: false } => (input, &list[..]),
        _ => return None,
    };
    let column = match &**input {
        Expr::Cast { input, ty, .. } if ty.is_integer() && input.data_type().is_integer() => input.as_column(),
        other => other.as_column(),
    };
    // If a file has a larger scale than the column, its values are rounded, and then equal constants that it does not store.
    let scale = |expr: &Expr| if let DataType::Decimal { scale, .. } = expr.data_type() { scale } else { 0 };
    column.filter(|_| list.iter().all(|value| scale(value) <= scale(input))).zip(literals(list))
}

/// An array in another type; a value that this type does not have is an error.
///
/// # Errors
/// If there is one, or no way between the types.
pub fn fitted(array: &ArrayRef, ty: &ArrowType) -> Result<ArrayRef, arrow::error::ArrowError> {
    if array.data_type() == ty {
        return Ok(array.clone());
    }
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    match array.data_type() {
        _ if *ty != ArrowType::Utf8View => cast_with_options(array, ty, &strict),
        ArrowType::FixedSizeBinary(_) => fitted(&cast(array, &ArrowType::Binary)?, ty),
        // The library knows offsets but no zone names.
        ArrowType::Timestamp(unit, Some(zone)) if !zone.starts_with(['+', '-']) => {
            fitted(&cast(array, &ArrowType::Timestamp(*unit, Some("+00:00".into())))?, ty)
        }
        ArrowType::Dictionary(_, values) if matches!(**values, ArrowType::FixedSizeBinary(_) | ArrowType::Timestamp(..)) => {
            let codes = array.as_any_dictionary();
            fitted(&arrow::compute::take(codes.values(), codes.keys(), None)?, ty)
        }
        own if !arrow::compute::can_cast_types(own, ty) => cast(&cast_with_options(array, &ArrowType::Utf8, &strict)?, ty),
        _ => cast_with_options(array, ty, &strict),
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float64Array, Int64Array};
    use stoa_plan::{Field, ScanColumn, Value};

    use super::*;

    const ID: ColumnId = ColumnId(7);

    fn scan(filter: Expr, ty: DataType) -> Scan {
        let field = Field { id: ID, name: "a".into(), ty, nullable: true };
        Scan {
            table: "t".into(),
            columns: vec![ScanColumn { ordinal: 1, field }],
            filters: vec![filter],
            filter_columns: vec![],
            runtime_filters: vec![],
            reference: false,
            shard_key: vec![],
            revision: 0,
        }
    }

    fn column(ty: DataType) -> Box<Expr> {
        Box::new(Expr::Column(ID, ty))
    }

    fn binary(op: BinaryOp, left: Box<Expr>, right: Box<Expr>) -> Expr {
        Expr::Binary { op, left, right, ty: DataType::Bool }
    }

    fn kept(filter: Expr, ty: DataType, min: &ArrayRef, max: &ArrayRef) -> Vec<bool> {
        let filters = Filters::of(&scan(filter, ty), &["x".into(), "a".into()]);
        assert_eq!(filters.columns(), ["a"]);
        let parts = min.len();
        filters.keep(parts, &|name| {
            assert_eq!(name, "a");
            Some(Bounds { min: min.clone(), max: max.clone(), nulls: None })
        })
    }

    #[test]
    fn parts_are_left_out_by_their_bounds() {
        let (ty, min): (_, ArrayRef) = (DataType::Int32, Arc::new(Int64Array::from(vec![Some(1), Some(5), Some(9), None])));
        let max: ArrayRef = Arc::new(Int64Array::from(vec![Some(4), Some(8), Some(9), None]));
        let literal = |value| Box::new(Expr::Literal(Literal { ty, value: Value::Int(value) }));
        let compare = |op, value| binary(op, column(ty), literal(value));
        for (filter, expected) in [
            (compare(BinaryOp::Eq, 5), [false, true, false, true]),
            (compare(BinaryOp::Lt, 5), [true, false, false, true]),
            (compare(BinaryOp::GtEq, 8), [false, true, true, true]),
            (binary(BinaryOp::Gt, literal(5), column(ty)), [true, false, false, true]),
            (
                binary(BinaryOp::Or, Box::new(compare(BinaryOp::Eq, 1)), Box::new(compare(BinaryOp::Eq, 9))),
                [true, false, true, true],
            ),
            (compare(BinaryOp::NotEq, 9), [true; 4]),
            (Expr::InList { input: column(ty), list: vec![*literal(2), *literal(9)], negated: false }, [true, false, true, true]),
        ] {
            assert_eq!(kept(filter.clone(), ty, &min, &max), expected, "{filter:?}");
        }
    }

    #[test]
    fn no_number_excludes_nan() {
        let ty = DataType::Float64;
        let bounds = |values: [f64; 2]| Arc::new(Float64Array::from(values.to_vec())) as ArrayRef;
        let compare = |op, value| binary(op, column(ty), Box::new(Expr::Literal(Literal { ty, value: Value::Float(value) })));
        let (min, max) = (bounds([-0.0, f64::NAN]), bounds([-0.0, f64::NAN]));
        assert_eq!(kept(compare(BinaryOp::Gt, 5.0), ty, &min, &max), [true, true]);
        assert_eq!(kept(compare(BinaryOp::Eq, 0.0), ty, &min, &max), [true, true]);
        assert_eq!(kept(compare(BinaryOp::Eq, 1.0), ty, &min, &max), [false, true]);
    }
}
