//! Loads the parts of a column that an operation needs.
//!
//! A column of a file passes through stages: unopened, open with [`Deferred`] entries, decoded, and after damage, repaired. Readers
//! take no lock, so each stage is an immutable [`EncodedColumn`] that points to its successor. Every entry point first asks for the
//! stage that it needs: [`EncodedColumn::opened`] for parameters, [`EncodedColumn::decoded`] for entries, and
//! [`EncodedColumn::load`] for rows.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use arrow::datatypes::DataType;
use parking_lot::Mutex;
use stoa_kernels::mask;

use super::body::Body;
use super::condition::{Condition, Kind};
use super::deferred::Deferred;
use super::layout::Reader;
use super::nulls::Nulls;
use super::values::damaged;
use super::width::{PACKED, WORDS};
use super::{EncodedColumn, Encoding, PreparedPredicate};
use crate::Result;
use crate::disk::atomic_bits::AtomicBits;
use crate::disk::paged::{PAGE_BYTES, Section};
use crate::disk::waiting::ensure_may_wait;

/// Larger blocks are loaded in part.
const WIDE_BLOCK_BYTES: usize = 4 * PAGE_BYTES;

/// The loading state of one stage.
#[derive(Debug)]
pub(super) struct Loading {
    pub(super) source: Section,
    /// Meaningless in an unopened stage, so other modules get it from [`EncodedColumn::nulls`].
    nulls: Nulls,
    /// The blocks that are verified and validated.
    blocks: AtomicBits,
    successor: OnceLock<Box<EncodedColumn>>,
    /// Keeps threads from decoding the same entries at once.
    advancing: Mutex<()>,
}

impl Loading {
    fn new(source: Section, nulls: Nulls, blocks: AtomicBits) -> Loading {
        Loading { source, nulls, blocks, successor: OnceLock::new(), advancing: Mutex::new(()) }
    }
}

/// The rows of a range that an operation uses.
#[derive(Clone, Copy)]
pub(super) enum Used<'a> {
    All,
    /// Ascending, and relative to the start of the range.
    Rows(&'a [u32]),
    /// The range starts at a block.
    Mask(&'a [u64]),
}

impl Used<'_> {
    fn count(self, range: &Range<usize>) -> usize {
        match self {
            Used::All => range.len(),
            Used::Rows(rows) => rows.len(),
            Used::Mask(words) => mask::popcount(words),
        }
    }

    /// A range that covers the used rows of a block, if there are any.
    fn within(self, range: &Range<usize>, block: usize) -> Option<Range<usize>> {
        let own = range.start.max(block * PACKED)..range.end.min((block + 1) * PACKED);
        match self {
            Used::All => (!own.is_empty()).then_some(own),
            Used::Rows(rows) => {
                let [from, to] =
                    [own.start, own.end].map(|bound| rows.partition_point(|row| range.start + (*row as usize) < bound));
                (from < to).then(|| range.start + rows[from] as usize..range.start + rows[to - 1] as usize + 1)
            }
            // Filters examine whole blocks.
            Used::Mask(words) => {
                mask::any(words.chunks(WORDS).nth(block - range.start / PACKED)?).then(|| block * PACKED..(block + 1) * PACKED)
            }
        }
    }
}

pub(super) fn kind_of(ty: &DataType) -> std::result::Result<Kind, String> {
    Kind::of(ty).ok_or_else(|| format!("a column cannot be of type {ty}"))
}

impl EncodedColumn {
    /// A column without children, of which nothing is read yet.
    pub(crate) fn unopened(
        encoding: Encoding,
        ty: &DataType,
        (rows, nulls): (usize, usize),
        source: Section,
    ) -> std::result::Result<Self, String> {
        let (body, loading) = (Body::Unopened { nulls }, Loading::new(source, Nulls::None, AtomicBits::new(1)));
        Ok(EncodedColumn { encoding, wide: None, ty: ty.clone(), kind: kind_of(ty)?, rows, body, loading })
    }

    /// As [`EncodedColumn::open`], for a blob that may be lazy, or have some of its values in child columns.
    pub(crate) fn open_parent(
        encoding: Encoding,
        ty: &DataType,
        rows: usize,
        source: impl Into<Section>,
        children: Vec<Arc<EncodedColumn>>,
    ) -> std::result::Result<Self, String> {
        EncodedColumn::open_stage(encoding, ty, rows, source.into(), children, true)
    }

    fn open_stage(
        encoding: Encoding,
        ty: &DataType,
        rows: usize,
        source: Section,
        children: Vec<Arc<EncodedColumn>>,
        may_defer: bool,
    ) -> std::result::Result<Self, String> {
        let (kind, is_lazy) = (kind_of(ty)?, source.is_lazy() && Body::loads_lazily(encoding));
        let mut reader = Reader::of_section(source.clone(), is_lazy);
        let nulls = Nulls::open(&mut reader, rows)?;
        let deferred = if may_defer && source.is_lazy() { Deferred::open(encoding, reader.lazy(), ty, rows)? } else { None };
        let is_lazy = is_lazy || deferred.is_some();
        let body = match deferred {
            Some(deferred) => Body::Deferred(deferred),
            None => Body::open(encoding, &mut reader, ty, kind, rows, children)?,
        };
        if !is_lazy && rows > 0 {
            body.load(&source, 0..rows)?;
        }
        let blocks = AtomicBits::new(if is_lazy { rows.div_ceil(PACKED) } else { 0 });
        Ok(EncodedColumn { encoding, wide: None, ty: ty.clone(), kind, rows, body, loading: Loading::new(source, nulls, blocks) })
    }

    /// The latest stage.
    #[inline]
    pub(super) fn current(&self) -> &EncodedColumn {
        let mut column = self;
        while let Some(successor) = column.loading.successor.get() {
            column = successor;
        }
        column
    }

    /// A stage that has its NULLs and the parameters of its encoding.
    #[inline]
    pub(super) fn opened(&self) -> Result<&EncodedColumn> {
        let column = self.current();
        if matches!(column.body, Body::Unopened { .. }) { column.advance(None) } else { Ok(column) }
    }

    /// The rows that are NULL.
    #[inline]
    pub(super) fn nulls(&self) -> Result<&Nulls> {
        Ok(&self.opened()?.loading.nulls)
    }

    /// The number of rows that are NULL. Reads nothing.
    #[must_use]
    pub fn null_count(&self) -> usize {
        if let Body::Unopened { nulls } = self.body { nulls } else { self.loading.nulls.count(self.rows) }
    }

    /// A stage that also has its entries.
    #[inline]
    pub(super) fn decoded(&self) -> Result<&EncodedColumn> {
        let column = self.opened()?;
        if matches!(column.body, Body::Deferred(_)) { column.advance(None) } else { Ok(column) }
    }

    /// A stage from which these rows can be read. The range is within the column.
    #[inline]
    pub(super) fn load(&self, range: Range<usize>, used: Used<'_>) -> Result<&EncodedColumn> {
        let mut column = self.opened()?;
        if matches!(&column.body, Body::Deferred(body) if body.should_decode(used.count(&range))) {
            column = column.advance(None)?;
        }
        if column.loading.blocks.is_full() { Ok(column) } else { column.load_or_repair(range, used) }
    }

    /// Decodes the entries and loads all rows.
    pub(crate) fn load_all(&self) -> Result<&EncodedColumn> {
        self.decoded()?.load(0..self.rows, Used::All)
    }

    /// A stage on which the rows of a mask can be filtered, and the form of the predicate for it.
    pub(super) fn load_for_filter<'p>(
        &self,
        prepared: &'p PreparedPredicate,
        range: Range<usize>,
        mask: &[u64],
    ) -> Result<(&EncodedColumn, &'p PreparedPredicate)> {
        if matches!(prepared.condition, Condition::IsNull | Condition::IsNotNull) {
            return Ok((self.opened()?, prepared));
        }
        // The predicate may have been prepared on decoded entries, before the column was evicted.
        let Some(on_entries) = &prepared.on_entries else {
            return Ok((self.decoded()?.load(range, Used::Mask(mask))?, prepared));
        };
        let column = self.load(range, Used::Mask(mask))?;
        if matches!(column.body, Body::Deferred(_)) {
            return Ok((column, prepared));
        }
        if let Some(known) = on_entries.get() {
            return Ok((column, known));
        }
        // Evaluated outside the lock, because a function may yield to the scheduler.
        let made = column.prepare_condition(prepared.condition.clone())?;
        Ok((column, on_entries.get_or_init(|| made)))
    }

    fn load_or_repair(&self, range: Range<usize>, used: Used<'_>) -> Result<&EncodedColumn> {
        match self.load_missing(&range, used) {
            Ok(()) => Ok(self),
            // Another thread may have appended a stage that is not the repaired one.
            Err(damage) => self.advance(Some(damage))?.load(range, used),
        }
    }

    fn load_missing(&self, range: &Range<usize>, used: Used<'_>) -> std::result::Result<(), String> {
        let (loaded, blocks) = (&self.loading.blocks, range.start / PACKED..range.end.div_ceil(PACKED));
        match used {
            Used::Rows(rows) if rows.len() < blocks.len() => {
                let block = |row: u32| (range.start + row as usize) / PACKED;
                let blocks = rows.chunk_by(|a, b| block(*a) == block(*b)).map(|rows| block(rows[0]));
                self.load_blocks(blocks.filter(|block| !loaded.contains(*block)), range, used)
            }
            _ => self.load_blocks(loaded.missing(blocks), range, used),
        }
    }

    fn load_blocks(
        &self,
        blocks: impl Iterator<Item = usize>,
        range: &Range<usize>,
        used: Used<'_>,
    ) -> std::result::Result<(), String> {
        // Adjacent blocks become one request to the disk.
        let mut pending = 0..0;
        for block in blocks {
            let Some(rows) = used.within(range, block) else { continue };
            let is_wide = self.loading.source.len() > WIDE_BLOCK_BYTES * self.rows.div_ceil(PACKED);
            let rows = if is_wide { rows } else { block * PACKED..(block + 1) * PACKED };
            if rows.start != pending.end {
                self.load_rows(pending.clone())?;
                pending.start = rows.start;
            }
            pending.end = rows.end.min(self.rows);
        }
        self.load_rows(pending)
    }

    fn load_rows(&self, rows: Range<usize>) -> std::result::Result<(), String> {
        if !rows.is_empty() {
            self.body.load(&self.loading.source, rows.clone())?;
            let end = if rows.end == self.rows { rows.end.div_ceil(PACKED) } else { rows.end / PACKED };
            self.loading.blocks.insert(rows.start.div_ceil(PACKED)..end);
        }
        Ok(())
    }

    /// The next stage. After damage it is opened from a healthy copy, and is complete.
    #[cold]
    fn advance(&self, damage: Option<String>) -> Result<&EncodedColumn> {
        let Loading { source, successor, advancing, .. } = &self.loading;
        ensure_may_wait()?;
        let _advancing = advancing.lock();
        if let Some(next) = successor.get() {
            return Ok(next);
        }
        let may_defer = matches!(self.body, Body::Unopened { .. });
        let open = |source: Section| EncodedColumn::open_stage(self.encoding, &self.ty, self.rows, source, Vec::new(), may_defer);
        let next = match damage.map_or_else(|| open(source.clone()), Err) {
            Ok(next) => next,
            Err(damage) => open(source.repair(&damage)?.into()).map_err(damaged)?,
        };
        Ok(successor.get_or_init(|| Box::new(next)))
    }
}

impl Body {
    /// Whether [`Body::load`] covers the bulk sections of an encoding. Other encodings are verified when they are opened.
    fn loads_lazily(encoding: Encoding) -> bool {
        use Encoding as E;
        matches!(
            encoding,
            E::Plain
                | E::Dictionary
                | E::BitPacked
                | E::Delta
                | E::ScaledFloat
                | E::Fsst
                | E::Lz4
                | E::Zstd
                | E::Nested
                | E::Uuid
        )
    }

    /// Verifies the bytes of a non-empty range of rows, and validates what reads rely on. Nested columns load themselves.
    fn load(&self, source: &Section, rows: Range<usize>) -> std::result::Result<(), String> {
        match self {
            Body::Plain(body) => body.load(source, rows),
            Body::Dictionary(body) => body.load(source, rows),
            Body::Deferred(body) => body.load(source, rows),
            Body::BitPacked(body) => body.blocks.load(source, rows),
            Body::Delta(body) => body.steps.load(source, rows),
            Body::ScaledFloat(body) => body.integers.blocks.load(source, rows),
            Body::Fsst(body) => body.framing().load(source, body.stored(), rows),
            Body::Compressed(body) => body.framing().load(source, &body.stored, rows),
            Body::Uuid(body) => source.load(body.bytes(rows)),
            _ => Ok(()),
        }
    }
}
