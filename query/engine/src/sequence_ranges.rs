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
    /// How many are taken ahead.
    pub ahead: i64,
    /// Unused outside a cluster.
    pub lease: Lease,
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
