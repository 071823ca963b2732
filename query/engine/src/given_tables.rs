//! Tables that the caller gives with a statement: rows that are in memory already, those of a DataFrame for example.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use stoa_exec::{ExternalRows, ExternalTable};
use stoa_files::{ColumnRequest, native_type, read_columns, sql_type};
use stoa_plan::names::LocalName;
use stoa_plan::{DataType, Scan, ScanSource, TableStatistics};
use stoa_sql::{TableColumn, TableInfo};

/// Rows that a worker takes at once.
const MORSEL: usize = 1 << 16;

/// A table that only the statement sees with which it is given. It hides one of the store with the same name.
#[derive(Clone)]
pub struct GivenTable {
    /// Its name; names are compared without regard to case.
    pub name: String,
    /// Names and types of the columns.
    pub columns: Vec<(String, DataType)>,
    /// The rows.
    pub rows: Arc<dyn ExternalTable>,
    /// How many they are, if that is known.
    pub count: Option<u64>,
}

impl GivenTable {
    /// A table of rows that are all here, with the names and types of its columns.
    ///
    /// # Errors
    /// If a batch has too few columns.
    pub fn of_rows(name: String, columns: Vec<(String, DataType)>, batches: &[RecordBatch]) -> Result<GivenTable, ArrowError> {
        let mut morsels = Vec::new();
        for batch in batches {
            let batch = batch.project(&(0..columns.len()).collect::<Vec<_>>())?;
            morsels.extend((0..batch.num_rows()).step_by(MORSEL).map(|at| batch.slice(at, MORSEL.min(batch.num_rows() - at))));
        }
        let count = morsels.iter().map(|morsel| morsel.num_rows() as u64).sum();
        let types: Vec<DataType> = columns.iter().map(|(_, ty)| *ty).collect();
        let mut native = types.clone();
        // A type that the caller has chosen itself holds under either setting.
        let fields = native.iter_mut().zip(batches.iter().take(1).flat_map(|batch| batch.schema_ref().fields()));
        let infer = || fields.filter(|(ty, field)| **ty == sql_type(field)).for_each(|(ty, field)| *ty = native_type(field));
        stoa_plan::types::internal::checked(infer).map_err(|error| ArrowError::CastError(error.to_string()))?;
        Ok(GivenTable { name, columns, rows: Arc::new(Morsels { batches: morsels.into(), types, native }), count: Some(count) })
    }

    pub(crate) fn info(&self, source: ScanSource) -> TableInfo {
        let column = |(name, ty): &(String, DataType)| TableColumn::plain(name, *ty, true);
        let columns = self.columns.iter().map(column).collect();
        let name = LocalName::Given(&self.name).encode();
        TableInfo { name, columns, shard_key: vec![], unique_keys: vec![], reference: false, revision: source.encode() }
    }

    pub(crate) fn statistics(&self) -> Option<TableStatistics> {
        let columns = vec![stoa_plan::ColumnStatistics::default(); self.columns.len()];
        self.count.map(|rows| TableStatistics { rows, columns, partitions: 1 })
    }
}

/// Rows that are all here.
struct Morsels {
    batches: Arc<[RecordBatch]>,
    types: Vec<DataType>,
    native: Vec<DataType>,
}

struct Reading {
    morsels: Arc<[RecordBatch]>,
    columns: Vec<ColumnRequest>,
    next: AtomicUsize,
}

impl ExternalTable for Morsels {
    fn open(&self, columns: &[u32]) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        let request = |at: &u32| Some(ColumnRequest::whole(*at, *self.types.get(*at as usize)?));
        self.open_as(columns.iter().filter_map(request).collect(), None)
    }

    fn native_types(&self) -> Option<Vec<DataType>> {
        Some(self.native.clone())
    }

    fn wide_decimals(&self) -> Vec<usize> {
        self.batches.first().map(|batch| stoa_files::internal::wide_decimals(batch.schema_ref())).unwrap_or_default()
    }

    fn open_as(&self, columns: Vec<ColumnRequest>, _: Option<&Scan>) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        Ok(Box::new(Reading { morsels: self.batches.clone(), columns, next: AtomicUsize::new(0) }))
    }
}

impl ExternalRows for Reading {
    fn next(&self) -> stoa_exec::Result<Option<RecordBatch>> {
        let morsel = self.morsels.get(self.next.fetch_add(1, Ordering::Relaxed));
        Ok(morsel.map(|morsel| read_columns(morsel, &self.columns)).transpose()?)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, AsArray, Decimal256Array, Int64Array};
    use arrow::datatypes::{Int64Type, i256};
    use stoa_columnstore::Options;
    use stoa_exec::{CancelToken, Progress, Settings};

    use super::*;
    use crate::{Embedded, Error, Outcome, Session};

    fn sum(session: &Session, sql: &str) -> Result<i64, Error> {
        let mut found = 0;
        session.run(sql, &CancelToken::default(), &Progress::default(), &mut |outcome| {
            if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
                found += batches.iter().map(|batch| batch.column(0).as_primitive::<Int64Type>().value(0)).sum::<i64>();
            }
            Ok::<(), Error>(())
        })?;
        Ok(found)
    }

    #[test]
    fn wide_decimals_compare_as_numbers() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
        let numbers = Decimal256Array::from_iter_values([900, 1000, -100].map(i256::from_i128));
        let rows = RecordBatch::try_from_iter([("a", Arc::new(numbers.with_precision_and_scale(60, 2).unwrap()) as ArrayRef)]);
        let table = GivenTable::of_rows("wide".into(), vec![("a".into(), DataType::Utf8)], &[rows.unwrap()]).unwrap();
        let session = Session::new(Arc::new(store));
        let value = |sql| sum(&session.with_tables(vec![table.clone()]), sql).unwrap();
        assert_eq!(value("SELECT max(a)::DOUBLE::BIGINT FROM wide"), 10);
        assert_eq!(value("SELECT count(*) FROM wide WHERE a > '9.5'"), 1);
    }

    #[test]
    fn given_tables_are_read_by_queries_and_changes_in_transactions_too() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
        let session = Session::new(Arc::new(store));
        let numbers: ArrayRef = Arc::new(Int64Array::from(vec![1, 2, 3]));
        let rows = RecordBatch::try_from_iter([("a", numbers)]).unwrap();
        let table = GivenTable::of_rows("Three".into(), vec![("a".into(), DataType::Int64)], &[rows]).unwrap();
        let with = || session.with_tables(vec![table.clone()]);
        assert_eq!(sum(&with(), "SELECT count(*) FROM three WHERE a > 1").unwrap(), 2);
        sum(&session, "CREATE TABLE t (a BIGINT); BEGIN").unwrap();
        sum(&with(), "INSERT INTO t SELECT a * 10 FROM three").unwrap();
        assert_eq!(sum(&with(), "SELECT count(*) FROM t JOIN three ON t.a = three.a * 10").unwrap(), 3);
        sum(&with(), "DELETE FROM t WHERE a IN (SELECT a * 10 FROM three WHERE a < 3); COMMIT").unwrap();
        assert_eq!(sum(&session, "SELECT a FROM t").unwrap(), 30);
        // Only the statement sees it, and its plan is not kept.
        assert!(sum(&session, "SELECT count(*) FROM three WHERE a > 1").is_err());
    }
}
