//! The ranges of sequence values that this process has reserved, which all its sessions share.

pub(crate) mod lease;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_plan::names::{TableName, qualified};

use self::lease::Lease;
use crate::Store;

/// Ranges of numbers that this process has taken, by sequence.
#[derive(Default)]
pub struct Sequences(Mutex<HashMap<String, Arc<Mutex<Taken>>>>);

/// Numbers that are left of a range.
#[derive(Default)]
pub(crate) struct Taken {
    /// The definitions under which they were taken: a sequence may be dropped and made again.
    pub definitions: u64,
    /// [`TableDef::identity`] of the sequence.
    pub identity: u64,
    pub next: i64,
    pub left: i64,
    pub increment: i64,
    /// The MAXVALUE of the sequence.
    pub max: i64,
    /// How many are taken ahead.
    pub ahead: i64,
    /// Unused outside a cluster.
    pub lease: Lease,
    pub import: Import,
}

/// A reservation covers at most so many further statements of an import.
const MOST_STRIDES: i64 = 16;

/// Consecutive statements with only explicit values, which ascend.
#[derive(Default)]
pub(crate) struct Import {
    largest: Option<i64>,
    /// The last two increases of `largest`. A single jump predicts nothing.
    strides: [i64; 2],
}

impl Import {
    /// Records the largest value of a statement; `None` if it generates values.
    pub fn note(&mut self, largest: Option<i64>) {
        match (self.largest, largest) {
            (Some(before), Some(now)) if now <= before => {}
            (Some(before), Some(now)) => *self = Import { largest, strides: [now.saturating_sub(before), self.strides[0]] },
            _ => *self = Import { largest, strides: [0; 2] },
        }
    }

    /// How far to reserve past the largest value. That may become a gap, so it is a small part of what any integer type has left.
    pub fn lookahead(&self, max: i64) -> i64 {
        let Some(largest) = self.largest else { return 0 };
        let limit = [7, 8, 15, 16, 23, 24, 31, 32, 53].into_iter().map(|bits| 1i64 << bits).find(|limit| largest < *limit);
        let left = limit.unwrap_or(max).min(max).saturating_sub(largest);
        self.strides[0].min(self.strides[1]).saturating_mul(MOST_STRIDES).min(left / 16)
    }
}

/// Numbers of a sequence.
pub(crate) struct Numbers {
    pub first: i64,
    pub increment: i64,
}

impl Sequences {
    /// All sessions of a process share one range, whatever their user and current database.
    pub(crate) fn of(store: &dyn Store, sequence: &str) -> Arc<Mutex<Taken>> {
        let (database, table) = TableName::decode(sequence).resolve(store.database_name());
        let key = qualified(database, table).to_lowercase();
        store.sequences().0.lock().entry(key).or_default().clone()
    }
}

impl Taken {
    pub(crate) fn suffices(&self, count: i64, above: Option<i64>) -> bool {
        self.left >= count && self.increment > 0 && above.is_none_or(|above| above < self.next)
    }

    pub(crate) fn discard(&mut self) {
        self.give(self.left);
    }

    /// Forgets the range, and that the sequence has passed the values before it.
    pub(crate) fn reset(&mut self) {
        (self.left, self.increment, self.ahead) = (0, 0, 0);
    }

    /// As [`Taken::reset`], and also forgets what this coordinator wrote.
    pub(crate) fn forget(&mut self) {
        self.reset();
        self.lease = Lease::default();
    }

    /// Leaves out the numbers up to `above`.
    pub(crate) fn pass(&mut self, above: Option<i64>) {
        if let Some(above) = above.filter(|above| self.left > 0 && *above >= self.next) {
            let passed = (above.saturating_sub(self.next) / self.increment).saturating_add(1).min(self.left);
            self.give(passed);
        }
    }

    pub(crate) fn give(&mut self, count: i64) -> Numbers {
        let numbers = Numbers { first: self.next, increment: self.increment };
        self.next = self.next.saturating_add(count.saturating_mul(self.increment));
        self.left -= count;
        numbers
    }
}
