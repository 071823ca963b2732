//! Rows whose words are equal, put in order by what stands behind these: by words again, of the bits in which the keys of these rows differ.
//!
//! So a key is read a few times, in one pass over the rows each, where comparing keys would read two of them at random places each time.

use rayon::iter::{IntoParallelIterator, IntoParallelRefMutIterator, ParallelIterator};

use super::order::{OrderKeys, Prefixed, RUN};
use super::radix::sort;
use super::word::Word;
use crate::{CancelToken, Result};

/// Runs of so few rows are sorted by comparing their keys.
const FEW: usize = 24;

impl OrderKeys {
    /// Puts rows that are in order by their words in the order of their keys, which are the same up to the piece `from` where words are equal.
    pub(super) fn refine(&self, rows: &mut [Prefixed], from: usize, cancel: &CancelToken) -> Result<()> {
        cancel.check()?;
        let large = rows.len() > RUN;
        let runs = rows.chunk_by_mut(|a, b| a.0 == b.0).filter(|run| run.len() > 1);
        if !large {
            return runs.into_iter().try_for_each(|run| self.refine_run(run, from, cancel));
        }
        runs.collect::<Vec<_>>().into_par_iter().try_for_each(|run| self.refine_run(run, from, cancel))
    }

    /// Puts rows with one word in order.
    fn refine_run(&self, run: &mut [Prefixed], from: usize, cancel: &CancelToken) -> Result<()> {
        if run.len() <= FEW && self.second.is_none() {
            let rest = |row: u32| self.row(row).data().get(from * 8..).unwrap_or_default();
            run.sort_unstable_by(|a, b| rest(a.1).cmp(rest(b.1)).then(a.1.cmp(&b.1)));
            return Ok(());
        }
        let word = run[0].0;
        match &self.second {
            Some(second) => {
                run.iter_mut().for_each(|row| row.0 = second.get(row.1));
                sort(run, cancel)?;
            }
            None => self.refine_behind(run, from, cancel)?,
        }
        run.iter_mut().for_each(|row| row.0 = word);
        Ok(())
    }

    fn refine_behind(&self, run: &mut [Prefixed], mut from: usize, cancel: &CancelToken) -> Result<()> {
        let word = loop {
            cancel.check()?;
            let word = Word::behind(run.iter().map(|row| self.row(row.1).data()), from);
            if !word.is_constant() {
                break word;
            }
            if word.exact {
                // All keys are equal, and the rows in their own order.
                return Ok(());
            }
            from = word.next;
        };
        let set = |row: &mut Prefixed| row.0 = word.of(self.row(row.1).data());
        match run.len() > RUN {
            true => run.par_iter_mut().for_each(set),
            false => run.iter_mut().for_each(set),
        }
        sort(run, cancel)?;
        if word.exact { Ok(()) } else { self.refine(run, word.next, cancel) }
    }
}
