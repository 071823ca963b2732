//! Rows from other nodes: in memory while they leave half of it to the operators that read them, then on disk.

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType as Arrow, SchemaRef};
use stoa_plan::Field;

use crate::batch::codes::{ReceivedBytes, are_codes, repeats_entries, with_columns};
use crate::context::fast_paths::FastPath;
use crate::context::held::{Held, Rows};
use crate::{Batch, Bounds, Error, Layout, QueryContext, Reservation, Result};

/// The rows of one sender, in their order.
#[derive(Clone, Debug, Default)]
pub struct ReceivedRows {
    /// The first ones.
    in_memory: Vec<RecordBatch>,
    on_disk: Vec<OnDisk>,
    /// By column. They are found when rows arrive, which are in the cache then, and serve all fragments that read these.
    bounds: Vec<Bounds>,
}

/// A batch on disk, and what its readers need to know before they load it.
#[derive(Clone, Debug)]
struct OnDisk {
    rows: Held,
    schema: SchemaRef,
}

impl From<Vec<RecordBatch>> for ReceivedRows {
    fn from(in_memory: Vec<RecordBatch>) -> ReceivedRows {
        let mut rows = ReceivedRows::default();
        in_memory.into_iter().for_each(|batch| rows.push(batch));
        rows
    }
}

impl ReceivedRows {
    /// Those that are in memory.
    #[must_use]
    pub fn in_memory(&self) -> &[RecordBatch] {
        &self.in_memory
    }

    /// All of them, including those on disk. The caller knows that they are few.
    ///
    /// # Errors
    /// If the disk cannot be read.
    pub fn load(mut self) -> Result<Vec<RecordBatch>> {
        for stored in &self.on_disk {
            let Batch { columns, rows } = stored.rows.load()?;
            self.in_memory.push(with_columns(&stored.schema, columns, rows)?);
        }
        Ok(self.in_memory)
    }

    /// Adds further rows of the sender.
    pub fn append(&mut self, mut rows: ReceivedRows) {
        widen(&mut self.bounds, rows.bounds);
        self.in_memory.append(&mut rows.in_memory);
        self.on_disk.append(&mut rows.on_disk);
    }

    fn push(&mut self, batch: RecordBatch) {
        widen(&mut self.bounds, bounds_of(&batch));
        self.in_memory.push(batch);
    }

    /// How many there are.
    pub(crate) fn count(&self) -> usize {
        self.in_memory.iter().map(RecordBatch::num_rows).chain(self.on_disk.iter().map(|batch| batch.rows.rows())).sum()
    }

    /// Bytes that are on disk.
    pub(crate) fn bytes_on_disk(&self) -> u64 {
        self.on_disk.iter().map(|batch| batch.rows.bytes_on_disk() as u64).sum()
    }
}

/// Takes the rows of one sender, and holds their memory.
pub struct Inbox {
    ctx: QueryContext,
    rows: ReceivedRows,
    memory: Reservation,
    bytes: ReceivedBytes,
    /// Memory was refused: all further rows go to disk.
    is_full: bool,
}

impl Inbox {
    /// An empty one.
    #[must_use]
    pub fn new(ctx: &QueryContext) -> Inbox {
        let memory = ctx.memory.reserve("rows from other nodes");
        Inbox { ctx: ctx.clone(), rows: ReceivedRows::default(), memory, bytes: ReceivedBytes::default(), is_full: false }
    }

    /// Reserves memory for further rows, which the caller keeps; false if they have to go to [`Inbox::store`].
    ///
    /// # Errors
    /// [`Error::Memory`] if there is neither memory nor a disk.
    pub fn reserve(&mut self, bytes: usize) -> Result<bool> {
        let (ctx, all) = (&self.ctx, self.memory.bytes() + bytes);
        let leaves_half = ctx.memory.space().is_none() || ctx.memory.used() + bytes <= ctx.memory.limit() / 2;
        self.is_full = self.is_full
            || !(leaves_half && ctx.hold(&mut self.memory, all)? || ctx.is_little(all) && self.memory.resize(all).is_ok());
        Ok(!self.is_full)
    }

    /// Writes rows to disk.
    ///
    /// # Errors
    /// [`Error::Disk`] if there is no room.
    pub fn store(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() > 0 {
            let rows = Held::store(&self.ctx.file()?, &as_batch(batch))?;
            widen(&mut self.rows.bounds, bounds_of(batch));
            self.rows.on_disk.push(OnDisk { rows, schema: batch.schema() });
        }
        Ok(())
    }

    /// Takes rows, in memory or on disk.
    ///
    /// # Errors
    /// Those of [`Inbox::reserve`] and [`Inbox::store`].
    pub fn add(&mut self, batches: &[RecordBatch]) -> Result<()> {
        for batch in batches {
            let bytes = self.bytes.of(batch);
            if self.reserve(bytes)? { self.rows.push(batch.clone()) } else { self.store(batch)? }
        }
        Ok(())
    }

    /// The number of its rows, and their bytes in memory and on disk.
    pub(super) fn size(&self) -> (usize, usize) {
        (self.rows.count(), self.memory.bytes() + self.rows.bytes_on_disk() as usize)
    }

    /// The rows, and the memory that they hold.
    #[must_use]
    pub fn finish(self) -> (ReceivedRows, Reservation) {
        (self.rows, self.memory)
    }
}

/// The rows of several senders, those of one behind those of the other, with the bounds of their values. The caller holds their memory.
pub(crate) fn received_rows(fields: &[Field], senders: &[ReceivedRows], ctx: &QueryContext) -> Result<Rows> {
    let in_memory = || senders.iter().flat_map(|rows| &rows.in_memory).filter(|batch| batch.num_rows() > 0);
    let on_disk = || senders.iter().flat_map(|rows| &rows.on_disk);
    in_memory().try_for_each(|batch| check(fields, batch.schema_ref()))?;
    on_disk().try_for_each(|batch| check(fields, &batch.schema))?;
    let mut bounds = vec![];
    senders.iter().for_each(|rows| widen(&mut bounds, rows.bounds.iter().copied()));
    let mut layout = Layout::of(fields, &bounds);
    // Strings may come back from disk without their codes.
    if on_disk().next().is_none() && ctx.settings.uses(FastPath::StringNumbers) {
        for (at, column) in layout.columns.iter_mut().enumerate() {
            column.numbered = repeats_entries(in_memory().map(|batch| batch.column(at)));
            column.without_nulls = in_memory().all(|batch| batch.column(at).logical_null_count() == 0);
        }
    }
    let of_sender = |rows: &ReceivedRows| -> Vec<Held> {
        let first = rows.in_memory.iter().filter(|batch| batch.num_rows() > 0).map(|batch| as_batch(batch).into());
        first.chain(rows.on_disk.iter().map(|batch| batch.rows.clone())).collect()
    };
    Ok(Rows { layout, batches: senders.iter().flat_map(of_sender).collect(), reservations: vec![] })
}

/// Some of the rows that come from another process: nothing is known of the values of all.
pub(crate) fn passing_rows(fields: &[Field], batches: &[RecordBatch], ctx: &QueryContext) -> Result<Rows> {
    let mut reservation = ctx.memory.reserve("rows from other nodes");
    let (mut out, mut bytes) = (Vec::with_capacity(batches.len()), ReceivedBytes::default());
    for batch in batches.iter().filter(|batch| batch.num_rows() > 0) {
        check(fields, batch.schema_ref())?;
        reservation.grow(bytes.of(batch))?;
        out.push(as_batch(batch).into());
    }
    Ok(Rows { layout: Layout::of(fields, &[]), batches: out, reservations: vec![reservation] })
}

fn bounds_of(batch: &RecordBatch) -> impl Iterator<Item = Bounds> {
    batch.columns().iter().map(|column| Bounds::of([column]))
}

/// Widens the bounds of columns by those of further rows. A column has no range there if it has no integers.
fn widen(all: &mut Vec<Bounds>, more: impl IntoIterator<Item = Bounds>) {
    for (at, more) in more.into_iter().enumerate() {
        match all.get_mut(at) {
            Some(all) => all.range = all.range.into_iter().chain(more.range).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))),
            None => all.push(more),
        }
    }
}

fn as_batch(batch: &RecordBatch) -> Batch {
    Batch { columns: batch.columns().to_vec(), rows: batch.num_rows() }
}

/// Fails unless rows have the columns that were asked for.
fn check(fields: &[Field], schema: &SchemaRef) -> Result<()> {
    let is_asked = |(field, came): (&Field, &Arrow)| {
        let ty = field.ty.to_arrow();
        *came == ty || ty == Arrow::Utf8View && are_codes(came)
    };
    if schema.fields().len() == fields.len()
        && fields.iter().zip(schema.fields().iter().map(|came| came.data_type())).all(is_asked)
    {
        return Ok(());
    }
    Err(Error::Internal("another node sent unexpected columns".into()))
}
