//! The build side of a hash join: its rows are collected, and then its table is made.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::datatypes::UInt32Type;
use rayon::iter::{IntoParallelIterator, ParallelIterator};
use stoa_functions::masks::nulls_of;
use stoa_plan::{DataType, Join};

use super::alternatives::Alternatives;
use super::band::{Band, BandColumns};
use super::extremes::Comparison;
use super::index::{Index, Question};
use super::keys::{KeyForm, integers};
use super::members::Members;
use super::parted::{Gathered, StoredSide, room};
use super::partitioning::Partitioning;
use super::runtime_filter::GrowingFilters;
use super::table::{Bits, JoinTable};
use super::{Fate, Shape};
use crate::batch::canonical;
use crate::batch::columns::{concat_column, distinct_bytes};
use crate::expression::Expression;
use crate::operators::sink::{Collected, Sink, in_order};
use crate::{Batch, Bounds, CancelToken, Error, Layout, LayoutColumn, QueryContext, Reservation, Result};

/// Bits of the numbers of dictionary entries that are grouped by directly.
const FEW_BITS: u32 = 12;
/// Rows of a join for each build row, below which strings keep the codes of dictionaries that have so many build rows an entry.
const CODED_REPEATS: f64 = 8.0;
const ROWS_AN_ENTRY: usize = 16;
/// A string that so many rows of a join have is worth a number of its own.
const REPEATED: f64 = 4.0;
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
    pub band: Option<BandColumns>,
    /// The keys of equalities of which every match has one.
    pub alternatives: Vec<Expression>,
    pub null_equals_null: bool,
    pub marks_build: bool,
    /// Positions of strings that are only grouped by above the join.
    pub grouped: Vec<usize>,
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

    /// All rows as one batch; large ones on all threads, a column each.
    pub fn concat(&self, batches: &[Batch], cancel: &CancelToken) -> Result<Batch> {
        let count: usize = batches.iter().map(|b| b.rows).sum();
        let column = |i: usize| {
            cancel.check()?;
            concat_column(batches, i, self.columns.columns[i].field.ty)
        };
        let columns = 0..self.columns.columns.len();
        let columns: Result<Vec<ArrayRef>> =
            if count < PARALLEL_ROWS { columns.map(column).collect() } else { columns.into_par_iter().map(column).collect() };
        Ok(Batch { columns: columns?, rows: count })
    }

    /// The columns of the keys.
    pub fn keys(&self, rows: &Batch) -> Vec<ArrayRef> {
        self.keys.iter().map(|(i, _)| rows.columns[*i].clone()).collect()
    }

    /// The table of these rows. The reservation is for all that making it takes.
    pub fn table(&self, ctx: &QueryContext, mut all: Batch, mut reservation: Reservation) -> Result<JoinTable> {
        ctx.cancel.check()?;
        let held = distinct_bytes(&all);
        let types: Vec<DataType> = self.keys.iter().map(|(_, ty)| *ty).collect();
        let keys = self.keys(&all);
        let rows = u32::try_from(all.rows).ok().filter(|rows| *rows < u32::MAX);
        let rows = rows.ok_or_else(|| Error::Unsupported("join build sides of more than 4 billion rows".into()))?;
        let (form, codes, slots) = KeyForm::new(&keys, &types, rows, self.null_equals_null, ctx)?;
        let nulls = nulls_of(&keys);
        let (mut index, ranks) = if keys.is_empty() { (Index::All(rows), None) } else { self.index(ctx, codes, slots, &all)? };
        let alternatives = match !self.alternatives.is_empty() && index.has_many_rows_a_key() {
            true => Alternatives::new(&self.alternatives, (&keys, &types), &all, ctx)?,
            false => None,
        };
        let band = match self.band.filter(|_| !ctx.settings.no_fast_paths && alternatives.is_none()) {
            Some(columns) => Band::new(&mut index, columns, &all, &ctx.cancel)?,
            None => None,
        };
        all.columns.truncate(if matches!(index, Index::Members(_) | Index::Extremes(_)) { 0 } else { self.kept });
        let more = ranks.as_ref().map_or(0, Members::memory) + band.as_ref().map_or(0, Band::memory);
        let more = more + alternatives.as_ref().map_or(0, Alternatives::memory);
        reservation.resize(held + index.memory() + form.memory() + more)?;
        Ok(JoinTable {
            columns: all.columns,
            by_row: vec![],
            rows: all.rows,
            is_empty: all.rows == 0,
            form,
            index,
            band,
            alternatives,
            ranks,
            exact_keys: None,
            null_keys: nulls.as_ref().is_some_and(|n| n.null_count() > 0),
            matched: Bits::new(if self.shape.build == Fate::Drop { 0 } else { all.rows }),
            probed: AtomicBool::new(false),
            probed_null: AtomicBool::new(false),
            null_rows: nulls.filter(|_| self.marks_build).map(|n| BooleanArray::new(!n.inner(), None)),
            reservation,
        })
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

    /// The index over the keys, as far as the join asks for it.
    fn index(&self, ctx: &QueryContext, mut codes: Vec<u64>, slots: usize, rows: &Batch) -> Result<(Index, Option<Members>)> {
        let comparison = self.comparison.filter(|_| self.shape.first_match_only());
        let values = comparison.and_then(|c| Some((c, integers(&rows.columns[c.build], false)?)));
        let question = match &values {
            _ if ctx.settings.no_fast_paths => Question::Rows,
            Some((comparison, values)) => Question::Compares(*comparison, values),
            None if self.shape.first_match_only() && !self.has_residual => Question::Any,
            None => Question::Rows,
        };
        Index::new(&mut codes, slots, question, &ctx.cancel)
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
    rows: usize,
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
        Ok(Building { collected: Collected { batches: vec![], bytes: 0, reservation }, gathered: Gathered::default(), rows: 0 })
    }

    fn consume(&self, local: &mut Building, batch: Batch, order: usize) -> Result<bool> {
        if batch.rows == 0 {
            return Ok(true);
        }
        let collected = &mut local.collected;
        collected.bytes += distinct_bytes(&batch);
        local.rows += batch.rows;
        collected.batches.push((order, batch));
        let held = room(collected.bytes, local.rows);
        if self.plan.keys.is_empty() {
            collected.reservation.resize(held)?;
        } else if self.on_disk.get().is_some() || !self.ctx.hold(&mut collected.reservation, held)? && !self.ctx.is_little(held) {
            self.store(local, self.on_disk())?;
        }
        Ok(true)
    }
}
