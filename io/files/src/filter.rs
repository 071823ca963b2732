//! Pruning by bounds: which parts of a file, or which of several files, may have rows that pass the filters of a query. A part is left out only
//! if its smallest and largest values exclude every row; the query itself drops the others.
//!
//! Nothing here compares values: the executor supplies the predicates that it also uses for tables.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt64Array};
use arrow::compute::{CastOptions, cast};
use arrow::datatypes::{DataType as ArrowType, TimeUnit, TimestampMicrosecondType, TimestampNanosecondType};
use parking_lot::Mutex;
use stoa_nested::internal::cast_with_options;
use stoa_plan::{ColumnId, DataType, Expr, Literal, Scan};

use crate::many::may_narrow;
use crate::pushdown::{BoundsFilter, Counters, Pruning, RuntimeFilter, keeps_order};
use crate::row_filter::{RowFilter, RowFilters};

/// With more constants, a Bloom filter has a false positive for most row groups.
const MOST_LOOKUPS: usize = 128;

/// The filters of a scan, over columns by their names.
#[derive(Clone, Debug, Default)]
pub struct Filters {
    conjuncts: Vec<Pruning>,
    /// Columns that must equal one of some constants.
    lookups: Vec<(ColumnId, Vec<Literal>)>,
    columns: Vec<(ColumnId, String)>,
    /// One for each column that is read; empty: whole values, in the types that they have without `native_types`.
    pub(crate) requests: Vec<ColumnRequest>,
    pub(crate) rows: Option<RowFilters>,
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
pub struct Bounds {
    /// No value is smaller.
    pub min: ArrayRef,
    /// No value is larger.
    pub max: ArrayRef,
    /// NULLs of each part, if that is known.
    pub nulls: Option<UInt64Array>,
}

impl Filters {
    /// Those of a scan of a table whose columns have these names. Parts of files are skipped by the filters that are then added.
    #[must_use]
    pub fn of(scan: &Scan, names: &[String]) -> Filters {
        let named = scan.columns.iter().chain(&scan.filter_columns);
        let columns = named.filter_map(|column| Some((column.field.id, names.get(column.ordinal as usize)?.clone())));
        Filters { columns: columns.collect(), ..Filters::default() }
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
        let keys = column.as_column().zip(keys);
        self.add_conjunct(Pruning::Column(column, filter), keys);
    }

    /// Adds a condition. `keys`: a column with all of its values that can pass, for Bloom filters.
    #[doc(hidden)]
    pub fn add_conjunct(&mut self, conjunct: Pruning, keys: Option<(ColumnId, Vec<Literal>)>) {
        self.conjuncts.push(conjunct);
        self.lookups.extend(keys.filter(|(_, keys)| (1..=MOST_LOOKUPS).contains(&keys.len())));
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
    #[doc(hidden)]
    pub fn equalities(&self) -> impl Iterator<Item = (&str, &[Literal])> {
        self.lookups.iter().filter_map(|(id, values)| Some((self.name(*id)?, &values[..])))
    }

    fn name(&self, id: ColumnId) -> Option<&str> {
        self.columns.iter().find(|(known, _)| *known == id).map(|(_, name)| name.as_str())
    }

    /// The names of the columns that they are about.
    pub(crate) fn columns(&self) -> Vec<&str> {
        let used = self.columns.iter().filter(|(id, _)| self.conjuncts.iter().any(|conjunct| conjunct.uses(*id)));
        used.map(|(_, name)| name.as_str()).collect()
    }

    /// For each of `parts`, whether one of its rows may pass. `bounds` has those of a column by its name, where they are known.
    #[doc(hidden)]
    pub fn keep(&self, parts: usize, bounds: &dyn Fn(&str) -> Option<Bounds>) -> Vec<bool> {
        let mut kept = vec![true; parts];
        for mask in self.conjuncts.iter().filter_map(|conjunct| conjunct.may_pass(&|column| self.bounds(column, bounds))) {
            kept.iter_mut().zip(mask).for_each(|(kept, possible)| *kept &= possible);
        }
        kept
    }

    /// The bounds of a column. If a file stores it in another type, they are converted as its rows are.
    pub(crate) fn bounds(&self, column: &Expr, bounds: &dyn Fn(&str) -> Option<Bounds>) -> Option<Bounds> {
        let Expr::Column(id, ty) = column else { return None };
        let found = bounds(self.name(*id)?)?;
        let own = found.min.data_type();
        if !keeps_order(DataType::from_arrow(own)?, ty.stored()) || may_narrow(own, &ty.to_arrow()) {
            return None;
        }
        let fitted = |array: &ArrayRef| fitted(array, &ty.to_arrow()).ok();
        Some(Bounds { min: fitted(&found.min)?, max: fitted(&found.max)?, nulls: found.nulls })
    }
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
        ArrowType::Dictionary(_, values) if matches!(**values, ArrowType::FixedSizeBinary(_) | ArrowType::Timestamp(..)) => {
            let codes = array.as_any_dictionary();
            fitted(&arrow::compute::take(codes.values(), codes.keys(), None)?, ty)
        }
        // The library rounds towards 1970, which can move an earlier time into the next day.
        ArrowType::Timestamp(TimeUnit::Nanosecond, zone) if matches!(ty, ArrowType::Timestamp(TimeUnit::Microsecond, _)) => {
            let nanos = array.as_primitive::<TimestampNanosecondType>();
            let micros = nanos.unary::<_, TimestampMicrosecondType>(|nanos| nanos.div_euclid(1000));
            fitted(&(Arc::new(micros.with_timezone_opt(zone.clone())) as ArrayRef), ty)
        }
        _ if *ty != ArrowType::Utf8View => cast_with_options(array, ty, &strict),
        ArrowType::FixedSizeBinary(_) => fitted(&cast(array, &ArrowType::Binary)?, ty),
        // The library knows offsets but no zone names.
        ArrowType::Timestamp(unit, Some(zone)) if !zone.starts_with(['+', '-']) => {
            fitted(&cast(array, &ArrowType::Timestamp(*unit, Some("+00:00".into())))?, ty)
        }
        own if !arrow::compute::can_cast_types(own, ty) => cast(&cast_with_options(array, &ArrowType::Utf8, &strict)?, ty),
        _ => cast_with_options(array, ty, &strict),
    }
}
