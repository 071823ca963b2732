//! Draws the samples that the optimizer asks for.
//!
//! A sample is an ordinary query for the rows whose address is a multiple of some number. So it is uniform over segments, partitions
//! and leaves, and reads only the pages with these rows. A large table first gets a smaller pilot sample, which suffices for most filters.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use stoa_exec::CancelToken;
use stoa_exec::internal::TableSample;
use stoa_plan::construct::literal;
use stoa_plan::internal::{SAMPLE_ROWS, SampleRequest, Sampled};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Node, Plan, Query, ROW_ADDRESS, Scan, ScanColumn, Value};

use super::Queries;
use crate::Store;
use crate::samples::{Drawn, SampleKey, Selectivity};
use crate::store::statistics::StoreStatistics;

/// After this time the optimizer does without further samples.
const TIME_LIMIT: Duration = Duration::from_secs(2);
/// Smaller steps could be the period of the data.
const MIN_STEP: u64 = 11;
/// Bounds a sample if the table has more rows than its statistics say.
const MAX_ROWS: u64 = 4 * SAMPLE_ROWS;
/// The rows of a pilot sample, about.
const PILOT_ROWS: u64 = SAMPLE_ROWS / 4;
/// With so many matches, two standard deviations are half of the estimate, which is the optimizer's tolerance.
const PILOT_MATCHES: usize = 16;

/// The samples for one run of the optimizer.
#[derive(Default)]
pub(crate) struct Sampler {
    /// When it stops drawing them.
    deadline: OnceLock<Instant>,
}

impl Sampler {
    /// One that uses only cached samples. A worker of a running query must not start another.
    pub fn without_drawing() -> Sampler {
        Sampler { deadline: Instant::now().into() }
    }

    /// Answers a request from the sample of a stored table, and notes for which values of parameters the answer holds.
    pub fn answer(&self, queries: &Queries, scan: &Scan, request: &SampleRequest) -> Option<Sampled> {
        let table_rows = queries.store().row_count(&scan.table).filter(|rows| *rows > 0)?;
        let mut values = queries.recording.as_ref().map(|recording| recording.parameters.values()).unwrap_or_default();
        values.retain(|(id, _)| request.filters.iter().any(|filter| filter.has_parameter(|own| own == *id)));
        let values = stoa_exec::Parameters::from_iter(values);
        let ask = |rows: u64| {
            let drawn = self.drawn(queries, scan, &request.columns, (rows, table_rows));
            let answer = drawn.as_ref().and_then(|drawn| drawn.sample.as_ref()?.answer(request, &values));
            (drawn, answer)
        };
        // Common values need all rows of a sample.
        let pilot = (request.keys.is_empty() && table_rows > MIN_STEP * SAMPLE_ROWS).then(|| ask(PILOT_ROWS));
        let (drawn, answer) = match pilot {
            Some((drawn, Some(answer))) if answer.kept >= PILOT_MATCHES => (drawn, Some(answer)),
            Some(pilot) => Some(ask(SAMPLE_ROWS)).filter(|(_, answer)| answer.is_some()).unwrap_or(pilot),
            None => ask(SAMPLE_ROWS),
        };
        let sample = drawn.as_ref().and_then(|drawn| drawn.sample.as_ref());
        if !values.is_empty() {
            queries.note(|notes| notes.selectivities.push(Selectivity::of(sample, request, values)));
        }
        Some(Sampled { growth: table_rows.saturating_sub(drawn?.table_rows) as f64 / table_rows as f64, ..answer? })
    }

    fn drawn(&self, queries: &Queries, scan: &Scan, columns: &[ScanColumn], (rows, table_rows): (u64, u64)) -> Option<Drawn> {
        let (store, ordinals) = (queries.store(), columns.iter().map(|column| column.ordinal).collect());
        let key = SampleKey { database: store.database_name().to_owned(), table: scan.table.clone(), ordinals, rows };
        let (samples, definitions) = (&store.plans().samples, store.catalog_version());
        samples.get(&key, table_rows, definitions).or_else(|| {
            let statement = queries.cx().activity.cancel();
            let limit = statement.time_left().map_or(TIME_LIMIT, |left| TIME_LIMIT.min(left / 4));
            let left = self.deadline.get_or_init(|| Instant::now() + limit).saturating_duration_since(Instant::now());
            (!left.is_zero()).then_some(())?;
            statement.check().ok()?;
            let sample = draw(store, scan, columns, step(rows, table_rows), left).map(Arc::new);
            let mut drawn = Drawn { sample, table_rows, definitions, time: Instant::now() };
            samples.put(key, &mut drawn);
            Some(drawn)
        })
    }
}

/// Reads committed rows with a token of its own, so that a failure or a timeout does not affect the statement.
fn draw(store: &dyn Store, scan: &Scan, columns: &[ScanColumn], step: u64, limit: Duration) -> Option<TableSample> {
    let mut query = sample_query(scan, columns, step);
    query.estimate_rows(&StoreStatistics(store));
    query.number();
    let cancel = CancelToken::default().with_limits(None, Some(limit));
    cancel.start_timer().ok()?;
    let rows = store.execute(&store.distribute(query), &cancel).ok()?;
    TableSample::new(columns, &rows.batches, step == 1).ok()
}

/// The distance between the sampled rows of a table: 1 or a prime.
fn step(rows: u64, table_rows: u64) -> u64 {
    let is_prime = |number: &u64| (2..=number.isqrt()).all(|divisor| !number.is_multiple_of(divisor));
    let least = table_rows.div_ceil(rows);
    if least <= 2 { 1 } else { (least.max(MIN_STEP)..2 * least.max(MIN_STEP)).find(is_prime).unwrap_or(least) }
}

fn sample_query(of: &Scan, columns: &[ScanColumn], step: u64) -> Query {
    let mut scan =
        Scan { columns: columns.to_vec(), filters: vec![], filter_columns: vec![], runtime_filters: vec![], ..of.clone() };
    if step > 1 {
        let (id, ty) = (ColumnId(columns.iter().map(|column| column.field.id.0 + 1).max().unwrap_or(0)), DataType::UInt64);
        scan.columns.push(ScanColumn { ordinal: ROW_ADDRESS, field: Field { id, name: "address".into(), ty, nullable: false } });
        let with = |left, op, right, result| Expr::Binary {
            op,
            left: Box::new(left),
            right: Box::new(literal(ty, Value::UInt(right))),
            ty: result,
        };
        scan.filters.push(with(with(Expr::Column(id, ty), BinaryOp::Mod, step, ty), BinaryOp::Eq, 0, DataType::Bool));
    }
    let output = scan.columns.iter().map(|column| column.field.clone()).collect();
    let root = Plan::new(Node::Limit { input: Box::new(Plan::new(Node::Scan(scan))), fetch: Some(MAX_ROWS), skip: 0 });
    Query { subplans: vec![], root, output }
}

#[cfg(test)]
mod tests {
    #[test]
    fn steps_are_primes() {
        assert_eq!([1, 8192, 8193, 100_000, 4_096_000].map(|rows| super::step(4096, rows)), [1, 1, 11, 29, 1009]);
    }
}
