//! Probes a join table with the batches of a pipeline.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::{Array, ArrayRef, BooleanArray, DictionaryArray, UInt32Array, new_null_array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::datatypes::DataType as Arrow;
use stoa_functions::masks::{bits_of, nulls_of, passing};
use stoa_kernels::mask;
use stoa_plan::DataType;

use super::alternatives::Lookup;
use super::band::{Limits, Span};
use super::index::{Cursor, Index, Pairs, Wanted, pairs_of_build_row};
use super::keys::{EntryCodes, integers};
use super::table::JoinTable;
use super::tail::Tail;
use super::{Fate, Shape};
use crate::batch::columns::{SameCodes, filter_batch, gather};
use crate::batch::nested;
use crate::batch::selected::Kept;
use crate::expression::Expression;
use crate::{Batch, CancelToken, Error, Result};

/// Where an output column comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A column of the probing batch.
    Probe(usize),
    /// A column of the table.
    Build(usize),
    /// The mark.
    Mark,
}

/// A condition over pairs.
pub(crate) struct Residual {
    pub expression: Expression,
    pub origins: Vec<Origin>,
}

/// How a join is probed, whatever its table.
pub(crate) struct ProbePlan {
    pub shape: Shape,
    pub keys: Vec<Expression>,
    pub residual: Option<Residual>,
    /// The limits that the residual has for the values that build rows are in the order of.
    pub limits: Option<Limits>,
    /// The probe value of an ASOF join.
    pub asof: Option<Expression>,
    /// The keys of the table's alternatives.
    pub alternatives: Vec<Expression>,
    /// Where the output columns come from.
    pub origins: Vec<Origin>,
    /// Their types.
    pub types: Vec<DataType>,
    /// Pairs that are looked at once.
    pub limit: usize,
    pub nullable_mark: bool,
    pub cancel: CancelToken,
}

/// The probe of one table.
pub(crate) struct Probe {
    pub(super) how: Arc<ProbePlan>,
    pub(super) table: Arc<JoinTable>,
    /// Whether the table's band leaves pairs for which the residual holds.
    in_band: bool,
    first_only: bool,
    /// Present if its output is reported to an adaptation.
    pub expected: Option<Expected>,
}

/// The estimated output of a join.
#[derive(Clone, Copy)]
pub(crate) struct Expected {
    pub rows: f64,
    /// Those of its probe side.
    pub probe_rows: f64,
    /// The number of partitions, of which one probe sees one.
    pub shares: usize,
}

/// What a worker holds of the batch that it is probing with.
#[derive(Default)]
pub(crate) struct ProbeState {
    /// The rows of all batches so far.
    pub rows: usize,
    batch: Option<Batch>,
    codes: Vec<u64>,
    entries: EntryCodes,
    nulls: Option<NullBuffer>,
    spans: Option<Vec<Span>>,
    lookup: Option<Lookup>,
    cursor: Cursor,
    /// Candidate pairs that are known already, in reverse order, each with whether more follow.
    waiting: Vec<(Pairs, bool)>,
    /// The mask of the probe rows that have a candidate, if keys are unique and it is known.
    found: Option<Vec<u64>>,
    matched: Vec<u64>,
    /// The mask of the probe rows that get no pair, or empty.
    excluded: Vec<u64>,
    phase: Phase,
}

impl ProbeState {
    /// The mask of the probe rows with a match, if their fate depends on that.
    pub fn matched(&mut self) -> &mut [u64] {
        &mut self.matched
    }

    /// Leaves the probe rows of a mask without pairs, from the next pairs on.
    pub fn exclude(&mut self, rows: &[u64]) {
        rows.clone_into(&mut self.excluded);
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    Pairs,
    Rest,
    #[default]
    Done,
}

impl Probe {
    pub fn new(how: Arc<ProbePlan>, table: Arc<JoinTable>) -> Probe {
        let covered = how.limits.as_ref().is_some_and(|limits| limits.cover_all);
        let in_band = table.nearest.is_some() || covered && table.band.as_ref().is_some_and(|band| band.complete);
        let first_only = table.nearest.is_some() || how.shape.first_match_only() && (how.residual.is_none() || in_band);
        Probe { how, table, in_band, first_only, expected: None }
    }

    /// The same with an estimate. A join that cannot multiply rows needs none.
    pub fn expecting(self, expected: Option<Expected>) -> Probe {
        Probe { expected: expected.filter(|_| self.how.shape.pairs && !self.is_unique()), ..self }
    }

    /// An empty state.
    pub fn state(&self) -> ProbeState {
        ProbeState::default()
    }

    /// Starts on a batch.
    pub fn begin(&self, state: &mut ProbeState, batch: Batch) -> Result<()> {
        state.rows += batch.rows;
        state.cursor = Cursor::default();
        state.waiting.clear();
        state.found = None;
        state.phase = Phase::Pairs;
        if self.table.rows == 0 && matches!(self.how.shape.probe, Fate::Drop | Fate::IfMatched) {
            state.phase = Phase::Done;
            return Ok(());
        }
        let keys = self.how.keys.iter().map(|k| k.evaluate(&batch)).collect::<Result<Vec<ArrayRef>>>()?;
        state.nulls = nulls_of(&keys);
        if self.how.shape.build == Fate::Mark {
            self.table.probed.store(true, Ordering::Relaxed);
            if state.nulls.as_ref().is_some_and(|n| n.null_count() > 0) {
                self.table.probed_null.store(true, Ordering::Relaxed);
            }
        }
        state.spans = match (&self.table.band, &self.how.limits) {
            _ if let Some((nearest, value)) = self.table.nearest.as_ref().zip(self.how.asof.as_ref()) => {
                Some(nearest.spans(&value.evaluate(&batch)?, &self.how.cancel)?)
            }
            (Some(_), Some(limits)) => limits.spans(&batch),
            _ => None,
        };
        state.lookup = match &self.table.alternatives {
            Some(alternatives) => alternatives.look_up(&self.how.alternatives, &keys, &batch)?,
            None => None,
        };
        if let Some((pairs, found)) = self.table.direct_pairs(&keys) {
            state.found = Some(found);
            state.waiting.push((pairs, false));
        } else {
            state.codes = self.table.form.codes(&keys, batch.rows, &mut state.entries)?;
            self.table.ranks.iter().for_each(|ranks| ranks.replace(&mut state.codes));
        }
        if self.tracks_matches() {
            state.matched.clear();
            state.matched.resize(batch.rows.div_ceil(64), 0);
        }
        state.batch = Some(batch);
        Ok(())
    }

    /// Whether the probe rows with a match are noted.
    fn tracks_matches(&self) -> bool {
        self.how.shape.probe != Fate::Drop || self.how.asof.is_some()
    }

    /// Whether a probe row has at most one pair.
    fn is_unique(&self) -> bool {
        self.table.index.is_unique() || self.table.nearest.is_some()
    }

    /// The column of the probing batches that an output column is. None if rows that are not probed with would change others.
    pub fn passed_on(&self, output: usize) -> Option<usize> {
        match self.how.origins[output] {
            Origin::Probe(input) if self.how.shape.build == Fate::Drop => Some(input),
            _ => None,
        }
    }

    /// The next output pairs of the batch that was begun.
    pub fn next_pairs(&self, state: &mut ProbeState) -> Result<Option<Batch>> {
        while state.phase == Phase::Pairs {
            // A residual may drop all of a very long list of candidates before there is anything to give out.
            self.how.cancel.check()?;
            if let Some(batch) = self.pairs(state)? {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    /// The next output batch of the batch that was begun: its pairs, and then the rows that are output by their fate.
    pub fn next(&self, state: &mut ProbeState) -> Result<Option<Batch>> {
        if let Some(pairs) = self.next_pairs(state)? {
            return Ok(Some(pairs));
        }
        if state.phase == Phase::Rest {
            state.phase = Phase::Done;
            if let Some(batch) = state.batch.take() {
                let rest = self.rest(state, &batch)?;
                return Ok(Some(rest).filter(|b| b.rows > 0));
            }
        }
        state.batch = None;
        Ok(None)
    }

    /// Handles some candidate pairs.
    fn pairs(&self, state: &mut ProbeState) -> Result<Option<Batch>> {
        let Some(batch) = &state.batch else {
            state.phase = Phase::Done;
            return Ok(None);
        };
        if self.how.shape.first_match_only() && self.mark_at_once(batch, &state.codes, &mut state.matched)? {
            state.phase = Phase::Rest;
            return Ok(None);
        }
        let unique = self.is_unique();
        let limit = if unique || self.first_only { batch.rows } else { self.how.limit };
        let band = self.table.band.as_ref().zip(state.spans.as_deref());
        let checked = self.in_band && band.is_some();
        let first_only = self.first_only && (checked || self.how.residual.is_none());
        let matched = (self.how.shape.first_match_only() && !first_only).then_some(&state.matched[..]);
        let wanted = Wanted { limit: limit.max(1), first_only, matched };
        let by_build_row = self.goes_by_build_row(batch) && state.lookup.is_none();
        let (mut pairs, mut more) = match self.table.alternatives.as_ref().zip(state.lookup.as_mut()) {
            _ if let Some(waiting) = state.waiting.pop() => waiting,
            Some((alternatives, lookup)) => alternatives.pairs(lookup, wanted),
            None if by_build_row => pairs_of_build_row(self.table.rows, batch.rows, &mut state.cursor),
            None => self.table.index.pairs(&state.codes, band, &mut state.cursor, wanted),
        };
        let fitting = self.pairs_per_batch(batch, &pairs);
        for start in (fitting..pairs.probe.len()).step_by(fitting).rev() {
            state.waiting.push((Pairs { probe: pairs.probe.split_off(start), build: pairs.build.split_off(start) }, more));
            more = true;
        }
        if !more {
            state.phase = if self.how.shape.probe == Fate::Drop { Phase::Done } else { Phase::Rest };
        }
        if !state.excluded.is_empty() {
            let is_open = |(row, _): &(u32, u32)| state.excluded[*row as usize / 64] >> (row % 64) & 1 == 0;
            (pairs.probe, pairs.build) = pairs.probe.iter().copied().zip(pairs.build).filter(is_open).unzip();
        }
        if let Some(residual) = &self.how.residual
            && !checked
            && !pairs.probe.is_empty()
        {
            let in_place = (by_build_row || unique) && pairs.probe.len() == batch.rows;
            pairs = self.check(residual, batch, pairs, in_place)?;
        }
        if self.how.shape.build != Fate::Drop {
            self.table.matched.set(&pairs.build);
        }
        let found = state.found.take().filter(|found| mask::popcount(found) == pairs.probe.len());
        if self.tracks_matches() {
            note_matches(&mut state.matched, &pairs.probe, found.as_deref());
        }
        if !self.how.shape.pairs || pairs.probe.is_empty() {
            return Ok(None);
        }
        let in_place = (unique || by_build_row) && pairs.probe.len() == batch.rows;
        Ok(Some(self.output(batch, pairs, found, in_place)?))
    }

    /// How many of these pairs make a batch. Each pair copies its lists, whose size is estimated from a sample.
    fn pairs_per_batch(&self, batch: &Batch, pairs: &Pairs) -> usize {
        const SAMPLE_STEP: usize = 17;
        let origins = self.how.origins.iter().chain(self.how.residual.iter().flat_map(|residual| &residual.origins));
        let repeated = origins.filter_map(|origin| match origin {
            Origin::Probe(i) if !self.table.index.is_unique() => Some((&batch.columns[*i], &pairs.probe)),
            Origin::Build(i) => Some((self.table.columns.get(*i)?, &pairs.build)),
            Origin::Probe(_) | Origin::Mark => None,
        });
        let mut bytes = 0;
        for (column, rows) in repeated.filter(|(column, _)| stoa_nested::is_nested(column.data_type())) {
            let sample = rows.iter().step_by(SAMPLE_STEP).map(|row| *row as usize);
            bytes += sample.map(|row| stoa_functions::copied_bytes(column, row..row + 1)).sum::<usize>();
        }
        (nested::BATCH_BYTES * pairs.probe.len().div_ceil(SAMPLE_STEP)).checked_div(bytes).unwrap_or(usize::MAX).max(1)
    }

    /// Whether a condition is checked for a build row and all rows of the batch at once, whose columns need no copy then.
    fn goes_by_build_row(&self, batch: &Batch) -> bool {
        let is_full = batch.rows * 4 >= self.how.limit;
        let stops_early = || self.how.shape.first_match_only() && self.table.index.has_many_rows_a_key();
        matches!(self.table.index, Index::All(1..)) && self.how.residual.is_some() && is_full && !stops_early()
    }

    /// Whether a batch gives no more rows than it has, and nothing comes after the last one.
    pub fn is_bounded(&self) -> bool {
        (self.is_unique() || !self.how.shape.pairs) && self.tail().is_none()
    }

    /// Finds which probe rows have a match without pairs, where the index can. False if it cannot.
    fn mark_at_once(&self, batch: &Batch, codes: &[u64], matched: &mut [u64]) -> Result<bool> {
        if let Index::Members(members) = &self.table.index {
            members.mark(codes, matched);
            return Ok(true);
        }
        let Index::Extremes(extremes) = &self.table.index else { return Ok(false) };
        let origins = self.how.residual.iter().flat_map(|r| &r.origins);
        let mut columns = origins.filter_map(|o| if let Origin::Probe(i) = o { batch.columns.get(*i) } else { None });
        let values = columns.next().and_then(|column| integers(column, false));
        let Some(values) = values else { return Err(Error::Internal("a comparison without its probe column".into())) };
        extremes.mark(codes, &values, matched);
        Ok(true)
    }

    /// The pairs for which the residual holds; `in_place` if they are all rows of the batch, each once.
    fn check(&self, residual: &Residual, batch: &Batch, pairs: Pairs, in_place: bool) -> Result<Pairs> {
        let (probe, build) = (UInt32Array::from(pairs.probe), UInt32Array::from(pairs.build));
        let mut columns = Vec::with_capacity(residual.origins.len());
        for origin in &residual.origins {
            columns.push(match origin {
                Origin::Probe(i) if in_place => batch.columns[*i].clone(),
                Origin::Probe(i) => gather(&batch.columns[*i], &probe)?,
                Origin::Build(i) if in_place && matches!(self.table.index, Index::All(_)) => {
                    let value = self.table.columns[*i].slice(build.value(0) as usize, 1);
                    let is_scalar =
                        value.data_type().is_primitive() && value.is_valid(0) && residual.expression.takes_scalar(columns.len());
                    if is_scalar { value } else { repeated(&value, build.len())? }
                }
                Origin::Build(i) => gather(&self.table.columns[*i], &build)?,
                Origin::Mark => continue,
            });
        }
        let keep = residual.expression.filter(&Batch { columns, rows: probe.len() })?;
        let kept = Kept::new(&keep);
        Ok(Pairs { probe: kept.values(probe.values()), build: kept.values(build.values()) })
    }

    /// The output rows of pairs; `in_place` if they are all rows of the batch, each once.
    fn output(&self, batch: &Batch, pairs: Pairs, found: Option<Vec<u64>>, in_place: bool) -> Result<Batch> {
        let rows = pairs.probe.len();
        let is_probed = |origin: &Origin| matches!(origin, Origin::Probe(_));
        let most =
            (!in_place && self.how.origins.iter().any(is_probed)).then(|| most_rows(&pairs.probe, found, batch.rows)).flatten();
        let kept = most.as_ref().map(Kept::new);
        let (probe, build) = (UInt32Array::from(pairs.probe), UInt32Array::from(pairs.build));
        let matched = |column: &ArrayRef| kept.as_ref().map_or_else(|| gather(column, &probe), |kept| kept.column(column));
        let (mut probed, mut columns) = (SameCodes::default(), Vec::with_capacity(self.how.origins.len()));
        for origin in &self.how.origins {
            columns.push(match origin {
                Origin::Probe(i) if in_place => batch.columns[*i].clone(),
                Origin::Probe(i) => probed.column(&batch.columns[*i], matched)?,
                Origin::Build(i) if self.table.by_row.contains(i) => by_row(&self.table.columns[*i], &build)?,
                Origin::Build(i) => self.table.decode(*i, gather(&self.table.columns[*i], &build)?)?,
                Origin::Mark => return Err(crate::Error::Internal("pairs have no mark".into())),
            });
        }
        Ok(Batch { columns, rows })
    }

    /// The rows of a batch that are output once all their pairs are known.
    fn rest(&self, state: &ProbeState, batch: &Batch) -> Result<Batch> {
        let matched = bits_of(state.matched.clone(), batch.rows);
        let fate = self.how.shape.probe;
        let mark = (fate == Fate::Mark).then(|| {
            let unknown = |i: usize| self.table.null_keys || state.nulls.as_ref().is_some_and(|n| n.is_null(i));
            self.mark(&matched, !self.table.is_empty, unknown)
        });
        let columns = |origin: &Origin| match origin {
            Origin::Probe(i) => Some(batch.columns[*i].clone()),
            Origin::Build(_) => None,
            Origin::Mark => mark.clone(),
        };
        self.one_sided(columns, fate, matched, batch.rows)
    }

    /// The mark of rows: true where matched, else NULL where a NULL on either side leaves it open, else false.
    pub(super) fn mark(&self, matched: &BooleanBuffer, other_side: bool, unknown: impl Fn(usize) -> bool) -> ArrayRef {
        let rows = matched.len();
        let nulls = (self.how.nullable_mark && other_side)
            .then(|| NullBuffer::new(BooleanBuffer::collect_bool(rows, |i| matched.value(i) || !unknown(i))))
            .filter(|n| n.null_count() > 0);
        Arc::new(BooleanArray::new(matched.clone(), nulls))
    }

    /// Output rows of one side, by their fate; columns that this side does not have are NULL.
    pub(super) fn one_sided(
        &self,
        column: impl Fn(&Origin) -> Option<ArrayRef>,
        fate: Fate,
        matched: BooleanBuffer,
        rows: usize,
    ) -> Result<Batch> {
        let keep = match fate {
            Fate::Drop => BooleanBuffer::new_unset(rows),
            Fate::IfMatched => matched,
            Fate::IfUnmatched => !&matched,
            Fate::Mark => BooleanBuffer::new_set(rows),
        };
        let there: Vec<(usize, ArrayRef)> =
            self.how.origins.iter().enumerate().filter_map(|(i, origin)| column(origin).map(|c| (i, c))).collect();
        let own = Batch { columns: there.iter().map(|(_, c)| c.clone()).collect(), rows };
        let own = filter_batch(&own, &BooleanArray::new(keep, None))?;
        let mut present = there.iter().map(|(at, _)| *at).zip(own.columns).peekable();
        let column = |(at, ty): (usize, &DataType)| match present.next_if(|(own, _)| *own == at) {
            Some((_, column)) => column,
            None => new_null_array(&ty.to_arrow(), own.rows),
        };
        let columns = self.how.types.iter().enumerate().map(column).collect();
        Ok(Batch { columns, rows: own.rows })
    }

    /// The build rows that are output when all probe rows are seen, if the join has such.
    pub fn tail(&self) -> Option<Tail<'_>> {
        (self.how.shape.build != Fate::Drop).then_some(Tail { probe: self })
    }
}

/// Adds rows to a mask. `known` is the mask of all rows with a match.
fn note_matches(matched: &mut [u64], rows: &[u32], known: Option<&[u64]>) {
    if let Some(known) = known {
        return matched.iter_mut().zip(known).for_each(|(word, known)| *word = *known);
    }
    for rows in rows.chunk_by(|a, b| a / 64 == b / 64) {
        matched[rows[0] as usize / 64] |= rows.iter().fold(0, |word, row| word | 1 << (row % 64));
    }
}

/// The mask of some of so many rows, if they are most of them and each once: columns are compressed faster than gathered then.
fn most_rows(some: &[u32], known: Option<Vec<u64>>, rows: usize) -> Option<BooleanArray> {
    (some.len() * 2 > rows && (known.is_some() || mask::ascends(some))).then(|| {
        if let Some(known) = known {
            return BooleanArray::new(bits_of(known, rows), None);
        }
        let mut flags = vec![0u8; rows];
        some.iter().for_each(|row| flags[*row as usize] = 1);
        BooleanArray::new(passing(&flags, |flag| flag != 0), None)
    })
}

/// Strings of a table as a dictionary whose codes are the numbers of their rows: all columns have the same codes.
fn by_row(column: &ArrayRef, rows: &UInt32Array) -> Result<ArrayRef> {
    if *column.data_type() != Arrow::Utf8View {
        return gather(column, rows);
    }
    // SAFETY: the index gives rows of the table alone.
    Ok(Arc::new(unsafe { DictionaryArray::new_unchecked(rows.clone(), column.clone()) }))
}

/// One value for so many rows. A string is the only entry of a dictionary, so that it is worked on once.
fn repeated(value: &ArrayRef, rows: usize) -> Result<ArrayRef> {
    let first = UInt32Array::from(vec![0; rows]);
    if value.is_null(0) { gather(value, &first) } else { by_row(value, &first) }
}
