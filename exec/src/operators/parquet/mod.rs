//! Scans of Parquet files. The reader gets the filters of the scan, the keys of joins and the threshold of a top-N, and applies them
//! before it decodes the other columns.

mod claims;
mod conditions;
mod pruning;
mod runtime_filters;

use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use stoa_files::{ColumnRequest, Files, Filters, RowFilter, Stream};
use stoa_plan::{DataType, Expr, Field, NodeId};

pub(crate) use self::claims::add_claims;
use self::conditions::{Condition, Errors};
pub(crate) use self::pruning::pruning_filters;
use self::runtime_filters::{JoinKeys, TopFilter};
use crate::context::profile::Recorder;
use crate::expression::Expression;
use crate::operators::join::runtime_filter::FilterKeys;
use crate::operators::sink::RowOrder;
use crate::operators::threshold::Threshold;
use crate::{Batch, Error, Layout, Result};

/// A scan. It starts to read with the first request for rows.
pub(crate) struct ParquetScan {
    files: Arc<Files>,
    ordinals: Vec<u32>,
    /// The leading columns, which are returned, with the claims that operators rely on.
    layout: Layout,
    filters: Filters,
    row_filters: Vec<Arc<dyn RowFilter>>,
    top: Option<Arc<TopFilter>>,
    error: Errors,
    notes: Vec<String>,
    stream: OnceLock<Stream>,
}

impl ParquetScan {
    pub fn new(files: Arc<Files>, requests: Vec<ColumnRequest>, filters: Filters, layout: Layout) -> ParquetScan {
        ParquetScan {
            files,
            ordinals: requests.iter().map(|request| request.ordinal).collect(),
            layout,
            filters: filters.with_requests(requests),
            row_filters: vec![],
            top: None,
            error: Errors::default(),
            notes: vec![],
            stream: OnceLock::new(),
        }
    }

    /// Adds a condition that no value makes fail. It is compiled for only its inputs, which are at these positions.
    pub fn add_condition(&mut self, expression: Expression, columns: Vec<usize>) {
        self.notes.push(format!("filtered while decoding: {}", expression.description()));
        self.row_filters.push(Arc::new(Condition { expression, columns, error: self.error.clone() }));
    }

    /// Adds the runtime filter of a join on the column at a position.
    pub fn add_join_keys(&mut self, at: usize, field: &Field, keys: FilterKeys) {
        let range = self.files.claims(self.ordinals[at], field.ty).range;
        let Some(filter) = JoinKeys::new(at, field.ty, keys, range).map(Arc::new) else { return };
        let column = Expr::Column(field.id, field.ty);
        self.notes.push(format!("filtered {}: run-time filter of {} join keys", field.name, filter.count()));
        self.filters.add_runtime_filter(column, filter.clone(), filter.literals());
        self.row_filters.push(filter);
    }

    /// Lets a top-N exclude rows by the column at a position.
    pub fn set_top(&mut self, at: usize, threshold: &Arc<Threshold>) {
        let field = &self.layout.columns[at].field;
        if field.ty.stored() == threshold.data_type().stored() && !field.ty.is_nested() && field.ty != DataType::Null {
            self.notes.push(format!("first rows by {}", field.name));
            self.top = Some(Arc::new(TopFilter { column: [at], threshold: threshold.clone() }));
        }
    }

    fn open(&self, order: RowOrder) -> Stream {
        let (mut filters, mut row_filters) = (self.filters.clone(), self.row_filters.clone());
        if let Some(top) = &self.top {
            let field = &self.layout.columns[top.column[0]].field;
            let descending = (order == RowOrder::Any).then(|| top.threshold.descending());
            filters.set_top(Expr::Column(field.id, field.ty), top.clone(), descending);
            row_filters.push(top.clone());
        }
        let filters = filters.with_row_filters(row_filters, self.layout.columns.len());
        self.files.stream(&self.ordinals, filters, rayon::current_num_threads())
    }

    /// Some rows. Unless they are sequential, their number ascends with their position in the files.
    pub fn next(&self, order: RowOrder) -> Result<Option<(usize, RecordBatch)>> {
        let stream = self.stream.get_or_init(|| self.open(order));
        let rows = match order {
            RowOrder::Sequential => stream.next().map(|rows| Some((0, rows?))),
            // Aggregates such as `first` and `list` see a row group in order, so only sinks that restore the order split one.
            _ => stream.numbered(order == RowOrder::Numbered),
        };
        rows.map_err(|error| self.error.lock().pop().unwrap_or_else(|| Error::Known(error.cause(), error.to_string())))
    }

    /// Fails if rows contradict the claims of the layout. The session then runs the statement again without them.
    pub fn verify(&self, batch: &Batch) -> Result<()> {
        let mut columns = self.layout.columns.iter().zip(&batch.columns);
        let Some((column, _)) = columns.find(|(column, values)| !claims::hold(column, values)) else { return Ok(()) };
        self.files.refute_claims();
        Err(Error::User(format!("the Parquet statistics of column '{}' do not match its values", column.field.name)))
    }

    /// Notes the counters and filters for EXPLAIN ANALYZE.
    pub fn describe(&self, node: NodeId, recorder: &Recorder) {
        self.filters.describe().into_iter().chain(self.notes.iter().cloned()).for_each(|note| recorder.note(node, note));
    }
}
