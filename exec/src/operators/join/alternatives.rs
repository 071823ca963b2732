//! Joins by one of several equalities, `a.x = b.x OR a.y = b.y`: an index for each of them gives the candidate pairs. The keys
//! that all pairs of the join agree on are a part of each.

use arrow::array::ArrayRef;
use stoa_plan::DataType;

use super::index::{Cursor, Index, Pairs, Question, Wanted};
use super::keys::{EntryCodes, KeyForm, Probes};
use super::members::Members;
use crate::expression::Expression;
use crate::{Batch, QueryContext, Result};

/// The build rows by the key of each alternative.
pub(crate) struct Alternatives(Vec<Alternative>);

struct Alternative {
    form: KeyForm,
    index: Index,
    ranks: Option<Members>,
    /// The code of each build row; those that can match are below `slots`.
    codes: Vec<u64>,
    slots: u64,
}

/// Where the probe of a batch has stopped.
pub(crate) struct Lookup {
    /// The codes of the probe rows, by alternative.
    codes: Vec<Vec<u64>>,
    /// The alternative whose pairs come next.
    at: usize,
    /// Its codes as the index has them.
    ranked: Vec<u64>,
    cursor: Cursor,
}

impl Alternatives {
    /// Indexes over each of these keys of the rows, beside the common ones. `None` if a key cannot be computed: no pair may ask for it.
    pub fn new(
        keys: &[Expression],
        (common, types): (&[ArrayRef], &[DataType]),
        rows: &Batch,
        ctx: &QueryContext,
    ) -> Result<Option<Alternatives>> {
        let mut all = Vec::with_capacity(keys.len());
        for key in keys {
            let Ok(column) = key.evaluate(rows) else { return Ok(None) };
            let (columns, types) = ([common, &[column]].concat(), [types, &[key.data_type()]].concat());
            let (form, codes, slots) = KeyForm::new(&columns, &types, (rows.rows as u32, Probes::Many), false, ctx)?;
            let (index, ranks) = Index::new(codes.clone(), slots, Question::Rows, ctx)?;
            all.push(Alternative { form, index, ranks, codes, slots: slots as u64 });
        }
        Ok(Some(Alternatives(all)))
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Bytes that it holds.
    pub fn memory(&self) -> usize {
        let ranks = |one: &Alternative| one.ranks.as_ref().map_or(0, Members::memory);
        self.0.iter().map(|one| one.index.memory() + one.codes.len() * 8 + one.form.memory() + ranks(one)).sum()
    }

    /// Starts on a batch with these keys. `None` if one of them cannot be computed.
    pub fn look_up(&self, keys: &[Expression], common: &[ArrayRef], batch: &Batch) -> Result<Option<Lookup>> {
        let mut codes = Vec::with_capacity(keys.len());
        for (one, key) in self.0.iter().zip(keys) {
            let Ok(column) = key.evaluate(batch) else { return Ok(None) };
            codes.push(one.form.codes(&[common, &[column]].concat(), batch.rows, &mut EntryCodes::default())?);
        }
        Ok(Some(Lookup { codes, at: 0, ranked: vec![], cursor: Cursor::default() }))
    }

    /// The next candidate pairs, and whether there may be more. A pair comes once, by the first alternative in which its keys are equal.
    pub fn pairs(&self, lookup: &mut Lookup, wanted: Wanted<'_>) -> (Pairs, bool) {
        let (own, earlier) = (&self.0[lookup.at], &self.0[..lookup.at]);
        if lookup.ranked.is_empty() {
            lookup.ranked.clone_from(&lookup.codes[lookup.at]);
            own.ranks.iter().for_each(|ranks| ranks.replace(&mut lookup.ranked));
        }
        let (mut pairs, more) = own.index.pairs(&lookup.ranked, None, &mut lookup.cursor, wanted);
        for (other, probed) in earlier.iter().zip(&lookup.codes) {
            let is_new = |(probe, build): &(u32, u32)| {
                let code = other.codes[*build as usize];
                code != probed[*probe as usize] || code >= other.slots
            };
            (pairs.probe, pairs.build) = pairs.probe.into_iter().zip(pairs.build).filter(is_new).unzip();
        }
        if !more {
            lookup.ranked.clear();
            (lookup.at, lookup.cursor) = (lookup.at + 1, Cursor::default());
        }
        (pairs, lookup.at < self.0.len())
    }
}
