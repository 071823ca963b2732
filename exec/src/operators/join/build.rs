//! The build side of a hash join: the plan of its table, and the sink that collects its rows.

use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::UInt32Type;
use stoa_plan::{DataType, Join};

use super::Shape;
use super::band::BandValues;
use super::extremes::Comparison;
use super::keys::Probes;
use super::nearest::AsofOrder;
use super::parted::{Gathered, StoredSide, room};
use super::partitioning::Partitioning;
use super::runtime_filter::GrowingFilters;
use super::table::JoinTable;
use crate::batch::canonical;
use crate::batch::columns::distinct_bytes;
use crate::expression::Expression;
use crate::operators::aggregate::FEW;
use crate::operators::sink::{Collected, Sink, in_order};
use crate::{Batch, Bounds, Layout, LayoutColumn, QueryContext, Reservation, Result};

/// Bits of the numbers of dictionary entries that are grouped by directly.
const FEW_BITS: u32 = 12;
/// Rows of a join for each build row, below which strings keep the codes of dictionaries that have so many build rows an entry.
const CODED_REPEATS: f64 = 8.0;
const ROWS_AN_ENTRY: usize = 16;
/// A string that so many rows of a join have is worth a number of its own.
const REPEATED: f64 = 4.0;
/// Longer strings are not encoded, because memory accounting ignores the entries of dictionaries.
const SHORT_STRING: u32 = 128;
/// Bytes of a string with its view, about.
const STRING_BYTES: usize = 40;
/// From so many rows on, the steps of a build use several threads.
pub(crate) const PARALLEL_ROWS: usize = 64 * 1024;

/// How the table of a join is made, whatever its rows.
pub(crate) struct TablePlan {
    /// The columns that are kept, then the keys that are not among them.
    pub columns: Layout,
    /// How many columns are kept.
    pub kept: usize,
    /// Positions and types of the keys.
    pub keys: Vec<(usize, DataType)>,
    pub shape: Shape,
    pub has_residual: bool,
    pub comparison: Option<Comparison>,
    pub band: Option<BandValues>,
    pub asof: Option<AsofOrder>,
    /// The keys of equalities of which every match has one.
    pub alternatives: Vec<Expression>,
    pub null_equals_null: bool,
    pub marks_build: bool,
    /// Positions of strings that are only grouped by above the join.
    pub grouped: Vec<usize>,
    pub probes: Probes,
}

impl TablePlan {
    /// The layout of the columns that are kept.
    pub fn layout(&self) -> Layout {
        Layout { columns: self.columns.columns[..self.kept].to_vec() }
    }

    /// Types and bounds of the keys.
    fn key_bounds(&self) -> Vec<(DataType, Bounds)> {
        self.keys.iter().map(|(at, ty)| (*ty, self.columns.columns[*at].bounds)).collect()
    }

    /// An empty build side on disk, for about so many rows.
    fn stored_side(&self, ctx: &QueryContext, rows: f64) -> StoredSide {
        let width = |column: &LayoutColumn| column.field.ty.to_arrow().primitive_width().unwrap_or(STRING_BYTES);
        let bytes = rows * self.columns.columns.iter().map(width).sum::<usize>() as f64;
        let partitioning = Partitioning::new(ctx, &self.key_bounds(), rows, room(bytes as usize, rows as usize));
        StoredSide::new(ctx, self.columns.clone(), self.keys.iter().map(|(at, _)| *at).collect(), Arc::new(partitioning))
    }

    /// The columns of the keys.
    pub fn keys(&self, rows: &Batch) -> Vec<ArrayRef> {
        self.keys.iter().map(|(i, _)| rows.columns[*i].clone()).collect()
    }

    /// Has strings that are only grouped by leave as numbers of their rows, if the join gives about so many rows. Each string is looked at
    /// once then, which is too much where few of them have a match, and no gain where few strings repeat in dictionaries. Gives the
    /// positions of columns whose strings repeat in the rows of the join.
    pub fn by_row(&self, table: &mut JoinTable, rows: f64) -> Result<Vec<usize>> {
        let entries = |i: &usize| table.columns.get(*i)?.as_dictionary_opt::<UInt32Type>().map(|column| column.values().len());
        let bits = |entries: usize| entries.next_power_of_two().trailing_zeros();
        let few = self.grouped.iter().map(|i| entries(i).map(bits)).sum::<Option<u32>>().is_some_and(|bits| bits <= FEW_BITS);
        let is_short = |i: &usize| entries(i).is_some_and(|entries| entries * ROWS_AN_ENTRY <= table.rows);
        if !few && (table.rows as f64 * CODED_REPEATS > rows) && self.grouped.iter().all(is_short) {
            return Ok(self.grouped.clone());
        }
        if few || table.columns.is_empty() || table.rows as f64 > rows {
            return Ok(vec![]);
        }
        let repeats = table.rows as f64 * REPEATED <= rows;
        let numbered = self.grouped.iter().copied().filter(|i| repeats || entries(i).is_some()).collect();
        for i in &self.grouped {
            table.columns[*i] = canonical(&table.columns[*i], DataType::Utf8)?;
        }
        table.by_row.clone_from(&self.grouped);
        Ok(numbered)
    }

    /// Lets the short strings of a small table leave as dictionary codes, if they repeat among the expected rows of the join. Later
    /// operators then move 4 bytes instead of 16, and work on each string once.
    pub fn encode_repeated_strings(table: &mut JoinTable, rows: f64) {
        if table.rows > 1 << FEW_BITS || (table.rows * ROWS_AN_ENTRY) as f64 > rows {
            return;
        }
        for (at, column) in table.columns.iter().enumerate() {
            let is_short =
                column.as_string_view_opt().is_some_and(|strings| strings.lengths().all(|length| length <= SHORT_STRING));
            if is_short && column.null_count() == 0 && !table.by_row.contains(&at) {
                table.by_row.push(at);
            }
        }
    }
}

/// Collects the build side; puts it on disk once it does not fit memory.
pub(crate) struct BuildSink<'a> {
    ctx: &'a QueryContext,
    plan: &'a TablePlan,
    join: &'a Join,
    /// The estimate of the rows.
    expected: f64,
    /// Once it is there, all rows go to disk.
    on_disk: OnceLock<Box<OnDisk>>,
}

/// A build side on disk, and the run-time filters of its keys.
pub(crate) struct OnDisk {
    pub side: StoredSide,
    pub filters: GrowingFilters,
}

/// All rows of a build side.
pub(crate) enum BuildRows {
    InMemory(Vec<Batch>, Vec<Reservation>),
    OnDisk(Box<OnDisk>),
}

/// What one worker collected.
pub(crate) struct Building {
    collected: Collected<Batch>,
    gathered: Gathered,
    /// Those in memory.
    rows: usize,
    received: usize,
}

impl Building {
    /// All its rows, in memory or on disk.
    pub fn received(&self) -> usize {
        self.received
    }
}

impl<'a> BuildSink<'a> {
    /// A collector for the table of a plan, of about so many rows.
    pub fn new(ctx: &'a QueryContext, plan: &'a TablePlan, join: &'a Join, expected: f64) -> BuildSink<'a> {
        BuildSink { ctx, plan, join, expected, on_disk: OnceLock::new() }
    }

    /// What the workers have collected.
    pub fn finish(mut self, mut locals: Vec<Building>) -> Result<BuildRows> {
        let Some(on_disk) = self.on_disk.take() else {
            let (batches, reservations) = in_order(locals.into_iter().map(|local| local.collected).collect());
            return Ok(BuildRows::InMemory(batches, reservations));
        };
        for local in &mut locals {
            self.store(local, &on_disk)?;
            on_disk.side.flush(&mut local.gathered)?;
        }
        Ok(BuildRows::OnDisk(on_disk))
    }

    fn on_disk(&self) -> &OnDisk {
        self.on_disk.get_or_init(|| {
            let filters = GrowingFilters::new(self.join, &self.plan.key_bounds(), self.expected, self.ctx.memory.limit() / 8);
            Box::new(OnDisk { side: self.plan.stored_side(self.ctx, self.expected), filters })
        })
    }

    /// Moves the rows of a worker to the side on disk.
    fn store(&self, local: &mut Building, to: &OnDisk) -> Result<()> {
        for (_, batch) in std::mem::take(&mut local.collected.batches) {
            to.filters.add(&self.plan.keys(&batch));
            to.side.add(&mut local.gathered, batch)?;
        }
        (local.collected.bytes, local.rows) = (0, 0);
        local.collected.reservation.resize(0)
    }
}

impl Sink for BuildSink<'_> {
    type Local = Building;
    const KEEPS_ORDER: bool = false;

    fn local(&self) -> Result<Building> {
        let reservation = self.ctx.memory.reserve("a join");
        let collected = Collected { batches: vec![], bytes: 0, reservation };
        Ok(Building { collected, gathered: Gathered::default(), rows: 0, received: 0 })
    }

    fn consume(&self, local: &mut Building, batch: Batch, order: usize) -> Result<bool> {
        if batch.rows == 0 {
            return Ok(true);
        }
        let collected = &mut local.collected;
        collected.bytes += distinct_bytes(&batch);
        local.rows += batch.rows;
        local.received += batch.rows;
        collected.batches.push((order, batch));
        let held = room(collected.bytes, local.rows);
        let stays = match (self.plan.keys.is_empty(), self.plan.kept) {
            (true, 0) => collected.reservation.resize(held).map(|()| true)?,
            _ if self.on_disk.get().is_some() => false,
            // One worker joins the chunks, so they are the last resort.
            (true, _) if (!self.ctx.settings.spill || local.rows <= FEW) && collected.reservation.resize(held).is_ok() => true,
            _ => self.ctx.hold(&mut collected.reservation, held)? || self.ctx.is_little(held),
        };
        if !stays {
            self.store(local, self.on_disk())?;
        }
        Ok(true)
    }
}
