//! Lookups: queries that filter, compute and limit a few rows of one table, without pipelines.

use arrow::array::{Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use stoa_columnstore::{Datum, FoundRows, LookupOutcome, Predicate, Table, Wanted, in_memory};
use stoa_plan::{ExchangeKind, Expr, Field, Node, Query, ROW_ADDRESS, Scan, ScanColumn};

use crate::batch::canonical;
use crate::batch::columns::{concat_typed, filter_batch};
use crate::expression::{Expression, Parameters, native_predicate};
use crate::query::{output_schema, with_schema};
use crate::{Batch, Layout, Result, Settings};

/// The most rows that are read of a table.
pub(crate) const MOST_ROWS: usize = 1024;

/// Columns and rows of a result.
pub type FoundResult = (SchemaRef, Vec<RecordBatch>);

/// The result of a small query in the form that is the quickest to make.
#[derive(Debug)]
pub enum Answer<'q> {
    /// One row, as the values of the columns of a schema; `None` is NULL.
    Row(&'q SchemaRef, Vec<Option<Datum>>),
    /// Any rows.
    Batches(FoundResult),
}

/// What comes of a search.
#[derive(Debug)]
pub(crate) enum Found<T> {
    Rows(T),
    /// There may be too many.
    Declined,
    /// The next search may find them.
    Later,
}

impl<T> Found<T> {
    /// What is made of the rows.
    pub fn then<U>(self, make: impl FnOnce(T) -> Result<U>) -> Result<Found<U>> {
        Ok(match self {
            Found::Rows(rows) => Found::Rows(make(rows)?),
            Found::Declined => Found::Declined,
            Found::Later => Found::Later,
        })
    }
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Lookup {
    scan: ScanLookup,
    /// What happens to the rows, in order.
    steps: Vec<Step>,
    /// Where the columns of the output are behind the last step.
    output: Vec<(usize, Field)>,
    schema: SchemaRef,
    /// Where they are among those of the scan, if the steps leave a first row as it is stored.
    stored: Option<Vec<usize>>,
}

#[derive(Debug)]
enum Step {
    Filter(Expr),
    /// Computes columns, which are laid out so.
    Project(Vec<Projected>, Layout),
    Limit {
        fetch: Option<u64>,
        skip: u64,
    },
}

impl Step {
    /// The column of the input whose first value is that of a column of the output, whatever the row is.
    fn passes_on(&self, column: usize) -> Option<usize> {
        match self {
            Step::Project(projected, _) if let Projected::Column(at) = projected[column] => Some(at),
            Step::Limit { fetch: None | Some(1..), skip: 0 } => Some(column),
            _ => None,
        }
    }
}

#[derive(Debug)]
enum Projected {
    Column(usize),
    Computed(Expr),
}

/// A scan whose rows are looked up.
#[derive(Debug)]
pub(crate) struct ScanLookup {
    scan: Scan,
    /// Each filter, with the column that it is about if that is one.
    filters: Vec<(Expr, Option<ScanColumn>)>,
    /// The columns that the scan produces, and behind them those that only filters read.
    layout: Layout,
    /// Their ordinals.
    ordinals: Vec<usize>,
}

/// The rows that storage has found for a scan.
struct Located<'a> {
    rows: Vec<FoundRows<'a>>,
    /// The filters that they have not passed yet.
    rest: Vec<&'a Expr>,
}

impl ScanLookup {
    /// `None` if the scan cannot be looked up.
    pub fn new(scan: &Scan) -> Option<ScanLookup> {
        let every: Vec<&ScanColumn> = scan.columns.iter().chain(&scan.filter_columns).collect();
        if scan.is_external() || every.iter().any(|column| column.ordinal == ROW_ADDRESS) {
            return None;
        }
        let column = |filter: &Expr| match filter.columns()[..] {
            [id] => every.iter().find(|column| column.field.id == id).map(|column| (*column).clone()),
            _ => None,
        };
        let filters = scan.filters.iter().map(|filter| (filter.clone(), column(filter))).collect();
        let fields: Vec<Field> = every.iter().map(|column| column.field.clone()).collect();
        let ordinals = every.iter().map(|column| column.ordinal as usize).collect();
        Some(ScanLookup { filters, layout: Layout::of(&fields, &[]), ordinals, scan: scan.clone() })
    }

    /// The columns that the scan produces, and those that only filters read.
    pub fn columns(&self) -> impl Iterator<Item = &ScanColumn> {
        self.scan.columns.iter().chain(&self.scan.filter_columns)
    }

    /// The columns that the scan produces.
    pub fn layout(&self) -> Layout {
        Layout { columns: self.layout.columns[..self.scan.columns.len()].to_vec() }
    }

    /// The rows of the table that pass the filters of the scan and these predicates, not many more than are `enough`.
    pub fn rows(
        &self,
        table: &Table,
        predicates: Vec<(usize, Predicate)>,
        enough: usize,
        with: (&Parameters, &Settings),
        patient: bool,
    ) -> Result<Found<Batch>> {
        self.locate(table, predicates, enough, with, patient)?.then(|located| self.read(&located, with))
    }

    fn locate<'a>(
        &'a self,
        table: &'a Table,
        mut predicates: Vec<(usize, Predicate)>,
        enough: usize,
        (parameters, settings): (&Parameters, &Settings),
        patient: bool,
    ) -> Result<Found<Located<'a>>> {
        table.def.check_revision(self.scan.revision)?;
        let mut rest = vec![];
        for (filter, column) in &self.filters {
            let native = column.as_ref().map(|column| native_predicate(filter, column, parameters, settings)).transpose()?;
            match (native.flatten(), column) {
                (Some(predicate), Some(column)) => predicates.push((column.ordinal as usize, predicate)),
                _ => rest.push(filter),
            }
        }
        let columns = &self.ordinals[..self.columns_read(&rest)];
        let rows = if rest.is_empty() { enough.min(MOST_ROWS + 1) } else { MOST_ROWS + 1 };
        Ok(match table.look_up(Wanted { predicates: &predicates, columns, rows, patient })? {
            LookupOutcome::Found(rows) if rows.iter().map(FoundRows::rows).sum::<usize>() > MOST_ROWS => Found::Declined,
            LookupOutcome::Found(rows) => Found::Rows(Located { rows, rest }),
            LookupOutcome::Declined => Found::Declined,
            LookupOutcome::Indexed => Found::Later,
        })
    }

    /// How many columns are read where storage leaves these filters.
    fn columns_read(&self, rest: &[&Expr]) -> usize {
        if rest.is_empty() { self.scan.columns.len() } else { self.ordinals.len() }
    }

    fn read(&self, located: &Located<'_>, (parameters, settings): (&Parameters, &Settings)) -> Result<Batch> {
        let batch = |found: &FoundRows<'_>| Ok(Batch { columns: found.columns()?, rows: found.rows() });
        let mut batch = match &located.rows[..] {
            [only] => batch(only)?,
            all => {
                let types = self.layout.columns.iter().take(self.columns_read(&located.rest)).map(|column| column.field.ty);
                concat_typed(&all.iter().map(batch).collect::<Result<Vec<_>>>()?, &types.collect::<Vec<_>>())?
            }
        };
        for filter in &located.rest {
            let passed = Expression::compile(filter, &self.layout, parameters, settings)?.filter(&batch)?;
            batch = filter_batch(&batch, &passed)?;
        }
        batch.columns.truncate(self.scan.columns.len());
        Ok(batch)
    }
}

impl Lookup {
    /// The lookup for a distributed query; `None` if it is not over one table, or does more than filter, compute and limit.
    pub fn new(query: &Query) -> Option<Lookup> {
        let (mut plans, mut at) = (vec![], &query.root);
        let scan = loop {
            match &at.node {
                Node::Scan(scan) => break scan,
                Node::Filter { input, .. } | Node::Project { input, .. } | Node::Limit { input, .. } => {
                    plans.push(at);
                    at = input;
                }
                Node::Exchange { input, kind: ExchangeKind::Gather } => at = input,
                _ => return None,
            }
        };
        if !query.subplans.is_empty() || !scan.runtime_filters.is_empty() {
            return None;
        }
        let mut fields: Vec<Field> = scan.columns.iter().map(|column| column.field.clone()).collect();
        let mut steps = vec![];
        for plan in plans.into_iter().rev() {
            steps.push(match &plan.node {
                Node::Filter { predicate, .. } => Step::Filter(predicate.clone()),
                Node::Limit { fetch, skip, .. } => Step::Limit { fetch: *fetch, skip: *skip },
                Node::Project { exprs, .. } => {
                    let projected = |(_, expr): &(Field, Expr)| match expr.as_column() {
                        Some(id) => fields.iter().position(|field| field.id == id).map(Projected::Column),
                        None => Some(Projected::Computed(expr.clone())),
                    };
                    let projected = exprs.iter().map(projected).collect::<Option<_>>()?;
                    fields = exprs.iter().map(|(field, _)| field.clone()).collect();
                    Step::Project(projected, Layout::of(&fields, &[]))
                }
                _ => return None,
            });
        }
        let place = |field: &Field| Some((fields.iter().position(|own| own.id == field.id)?, field.clone()));
        let output: Vec<_> = query.output.iter().map(place).collect::<Option<_>>()?;
        let stored = output.iter().map(|(at, _)| steps.iter().rev().try_fold(*at, |at, step| step.passes_on(at))).collect();
        Some(Lookup { scan: ScanLookup::new(scan)?, steps, output, schema: output_schema(&query.output, |_| false), stored })
    }

    /// The table that it reads.
    pub fn table(&self) -> &str {
        &self.scan.scan.table
    }

    /// Runs it on a snapshot of its table. It may take as long as to make an index.
    pub fn run(&self, table: &Table, with: (&Parameters, &Settings)) -> Result<Found<FoundResult>> {
        let located = self.scan.locate(table, vec![], self.enough().unwrap_or(usize::MAX), with, true)?;
        located.then(|located| self.batches(&located, with))
    }

    /// The same without an index being made.
    pub fn run_at_once(&self, table: &Table, with: (&Parameters, &Settings)) -> Result<Found<Answer<'_>>> {
        let located = self.scan.locate(table, vec![], self.enough().unwrap_or(usize::MAX), with, false)?;
        located.then(|located| match self.row(table, &located)? {
            Some(row) => Ok(Answer::Row(&self.schema, row)),
            None => self.batches(&located, with).map(Answer::Batches),
        })
    }

    /// The values of the result, if it is one row as it is stored.
    fn row(&self, table: &Table, located: &Located<'_>) -> Result<Option<Vec<Option<Datum>>>> {
        let (Some(stored), [found], []) = (&self.stored, &located.rows[..], &located.rest[..]) else { return Ok(None) };
        if found.rows() > 1 {
            return Ok(None);
        }
        let mut row = Vec::with_capacity(stored.len());
        for (at, field) in stored.iter().zip(self.schema.fields()) {
            let value = found.value(*at)?;
            if table.def.columns[self.scan.ordinals[*at]].ty != *field.data_type() || value.is_none() && !field.is_nullable() {
                return Ok(None);
            }
            row.push(value);
        }
        Ok(Some(row))
    }

    fn batches(&self, located: &Located<'_>, (parameters, settings): (&Parameters, &Settings)) -> Result<FoundResult> {
        self.result(&self.steps(self.scan.read(located, (parameters, settings))?, parameters, settings)?)
    }

    /// How many rows of the table are enough, if there is a limit.
    fn enough(&self) -> Option<usize> {
        let first = self.steps.iter().find(|step| !matches!(step, Step::Project(..)))?;
        let Step::Limit { fetch: Some(fetch), skip } = first else { return None };
        usize::try_from(fetch.saturating_add(*skip)).ok()
    }

    fn steps(&self, mut batch: Batch, parameters: &Parameters, settings: &Settings) -> Result<Batch> {
        let mut layout = &self.scan.layout;
        for step in &self.steps {
            batch = match step {
                Step::Filter(predicate) => {
                    let passed = Expression::compile(predicate, layout, parameters, settings)?.filter(&batch)?;
                    filter_batch(&batch, &passed)?
                }
                Step::Project(projected, after) => {
                    let mut columns = Vec::with_capacity(projected.len());
                    for column in projected {
                        columns.push(match column {
                            Projected::Column(at) => batch.columns[*at].clone(),
                            Projected::Computed(expr) => {
                                Expression::compile(expr, layout, parameters, settings)?.evaluate(&batch)?
                            }
                        });
                    }
                    layout = after;
                    Batch { columns, rows: batch.rows }
                }
                Step::Limit { fetch, skip } => {
                    let skip = usize::try_from(*skip).unwrap_or(usize::MAX).min(batch.rows);
                    let fetch = fetch.map_or(usize::MAX, |fetch| usize::try_from(fetch).unwrap_or(usize::MAX));
                    batch.slice(skip, fetch.min(batch.rows - skip))
                }
            };
        }
        Ok(batch)
    }

    fn result(&self, batch: &Batch) -> Result<FoundResult> {
        if batch.rows == 0 {
            return Ok((self.schema.clone(), vec![]));
        }
        let mut columns = Vec::with_capacity(self.output.len());
        for (at, field) in &self.output {
            columns.push(in_memory(&canonical(&batch.columns[*at], field.ty)?)?);
        }
        let has_null = |at: usize| columns[at].null_count() > 0;
        let as_planned = self.schema.fields().iter().enumerate().all(|(at, field)| field.is_nullable() || !has_null(at));
        let schema = if as_planned {
            self.schema.clone()
        } else {
            output_schema(&self.output.iter().map(|(_, field)| field.clone()).collect::<Vec<_>>(), has_null)
        };
        let rows = with_schema(&schema, vec![Batch { columns, rows: batch.rows }])?;
        Ok((schema, rows))
    }
}
