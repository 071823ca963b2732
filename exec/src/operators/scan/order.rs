//! Adaptive predicate order.
//!
//! Kernels work on whole blocks until few rows are left, so a predicate's time falls more slowly than its input. The model is
//! `time = cost * rows * sqrt(density)`, where the density is the selected share of the rows. That makes measurements at different
//! positions comparable. Exchanging neighbours shows that the best order is ascending in `cost / (1 - sqrt(selectivity))`.

/// What one worker has measured of a predicate.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Measured {
    rows_in: u64,
    rows_out: u64,
    nanos: f64,
    /// The sum of `rows * sqrt(density)`.
    work: f64,
    morsels: u64,
    /// Morsels since the predicate was given up, those that tried it again included.
    skipped: u32,
}

/// A run-time filter that has dropped next to nothing is tried on one morsel in so many: in a table that is in the order of its column, the
/// first rows may all pass.
const RETRY: u32 = 4;
/// A morsel counts with at most this multiple of the mean cost, as the thread may have been preempted.
const OUTLIER: f64 = 4.0;
/// A cost up to this many nanoseconds per row is never an outlier.
const PLAUSIBLE: f64 = 1.0;

impl Measured {
    /// The lower, the earlier.
    pub fn rank(&self, guess: u32) -> f64 {
        if self.rows_in < 4096 {
            return f64::from(guess);
        }
        let saved = 1.0 - (self.rows_out as f64 / self.rows_in as f64).sqrt();
        self.nanos / self.work / saved.max(0.001)
    }

    /// Whether an optional predicate is left out for the next morsel.
    pub fn skips(&mut self) -> bool {
        if !self.is_useless() {
            return false;
        }
        self.skipped += 1;
        !self.skipped.is_multiple_of(RETRY)
    }

    /// Adds a morsel. If the predicate seemed useless and is not here, what was measured before does not count.
    pub fn add(&mut self, rows: usize, rows_in: u64, rows_out: u64, nanos: u64) {
        if self.is_useless() && drops(rows_in, rows_out) {
            *self = Measured::default();
        }
        self.rows_in += rows_in;
        self.rows_out += rows_out;
        let work = (rows as f64 * rows_in as f64).sqrt().max(1.0);
        let mut cost = nanos as f64 / work;
        if self.morsels == 1 {
            // The first morsel paid for preparing the predicate.
            self.nanos = self.nanos.min(cost * self.work);
        }
        if self.morsels > 0 {
            cost = cost.min((OUTLIER * self.nanos / self.work).max(PLAUSIBLE));
        }
        self.nanos += cost * work;
        self.work += work;
        self.morsels += 1;
    }

    fn is_useless(&self) -> bool {
        self.rows_in > 64 * 1024 && !drops(self.rows_in, self.rows_out)
    }
}

/// Whether a predicate drops enough rows to be worth its cost.
fn drops(rows_in: u64, rows_out: u64) -> bool {
    rows_out as f64 <= 0.95 * rows_in as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: u64 = 1 << 16;

    fn rank(rows_in: u64, rows_out: u64, times: &[u64]) -> f64 {
        let mut measured = Measured::default();
        times.iter().for_each(|nanos| measured.add(ROWS as usize, rows_in, rows_out, *nanos));
        measured.rank(0)
    }

    #[test]
    fn a_selective_predicate_moves_forward_unless_it_is_expensive() {
        let first = rank(ROWS, ROWS / 4, &[50_000]);
        assert!(rank(ROWS / 4, 20, &[40_000]) < first);
        assert!(rank(ROWS / 4, 20, &[400_000]) > first);
    }

    #[test]
    fn preparation_and_preemption_hardly_count() {
        let steady = rank(ROWS, 100, &[50_000; 4]);
        assert!(rank(ROWS, 100, &[9_000_000, 50_000, 50_000, 50_000]) < 1.1 * steady);
        assert!(rank(ROWS, 100, &[50_000, 50_000, 9_000_000, 50_000]) < 2.0 * steady);
    }
}
