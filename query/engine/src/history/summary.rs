//! The totals of the periods that are not in a log yet, by user, database and digest.
//!
//! Each user has a quota of digests per period. Further statements are counted in a row without a digest.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::record::Record;
use crate::authorization::identity::Identity;

/// The length of a period, in microseconds.
pub(super) const PERIOD: u64 = 300_000_000;
/// The most digests of a user in a period.
pub(super) const DIGESTS: usize = 1000;
/// The digests that a user gets even if others have used up [`BYTES`].
const GUARANTEED: usize = 50;
/// The memory for the digests of a period.
const BYTES: usize = 4 << 20;

/// What totals are kept for.
#[derive(Default, Hash, PartialEq, Eq)]
pub(super) struct Group {
    pub user: String,
    pub account: u64,
    pub database: Option<String>,
    pub digest: Option<u64>,
    pub text: Option<String>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    pub calls: u64,
    pub errors: u64,
    pub nanos: u64,
    pub max_nanos: u64,
    pub returned: u64,
    pub changed: u64,
    pub memory: u64,
    pub is_restricted: bool,
}

impl Totals {
    pub fn add(&mut self, other: &Totals) {
        self.calls = self.calls.saturating_add(other.calls);
        self.errors = self.errors.saturating_add(other.errors);
        self.nanos = self.nanos.saturating_add(other.nanos);
        self.max_nanos = self.max_nanos.max(other.max_nanos);
        self.returned = self.returned.saturating_add(other.returned);
        self.changed = self.changed.saturating_add(other.changed);
        self.memory = self.memory.max(other.memory);
        self.is_restricted |= other.is_restricted;
    }
}

#[derive(Default)]
struct Period {
    /// By [`Identity::key`].
    users: HashMap<String, HashMap<Arc<Group>, Totals>>,
    bytes: usize,
}

/// See the module.
#[derive(Default)]
pub(super) struct Summary {
    periods: BTreeMap<u64, Period>,
    /// It has changed since it was saved.
    pub is_dirty: bool,
}

impl Summary {
    pub fn add(&mut self, start: u64, group: &Arc<Group>, totals: &Totals) {
        self.is_dirty = true;
        let period = self.periods.entry(start).or_default();
        let own = period.users.entry(Identity::new(&group.user, group.account).key()).or_default();
        if let Some(known) = own.get_mut(group) {
            known.add(totals);
        } else if own.len() < if period.bytes < BYTES { DIGESTS } else { GUARANTEED } {
            period.bytes += size_of::<(Group, Totals)>() + group.text.as_ref().map_or(0, String::len);
            own.insert(group.clone(), *totals);
        } else {
            own.entry(Arc::new(Group { user: group.user.clone(), account: group.account, ..Group::default() }))
                .or_default()
                .add(totals);
        }
    }

    /// Adds a row of [`Summary::encode`].
    pub fn restore(&mut self, record: &Record<'_>) {
        let Record { time, user, database, digest, text, calls, errors, nanos, max_nanos, returned, changed, .. } = *record;
        let group = Group {
            user: user.to_owned(),
            account: record.account,
            database: database.map(str::to_owned),
            digest,
            text: text.map(str::to_owned),
        };
        let (memory, is_restricted) = (record.memory.unwrap_or(0), record.is_restricted);
        self.add(time, &Arc::new(group), &Totals { calls, errors, nanos, max_nanos, returned, changed, memory, is_restricted });
    }

    /// All rows.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![];
        for (start, period) in &self.periods {
            period.users.values().flatten().for_each(|(group, totals)| bytes.extend(encode(*start, group, totals)));
        }
        bytes
    }

    /// Removes all periods but one. `each` gets their rows, with the bytes of the user's rows that took more time.
    pub fn close(&mut self, open: u64, mut each: impl FnMut(&[u8], u64)) {
        for (start, period) in self.periods.extract_if(.., |start, _| *start != open) {
            self.is_dirty = true;
            for own in period.users.into_values() {
                let (mut rows, mut before) = (Vec::from_iter(own), 0);
                rows.sort_by_key(|(_, totals)| std::cmp::Reverse(totals.nanos));
                for (group, totals) in rows {
                    let bytes = encode(start, &group, &totals);
                    each(&bytes, before);
                    before += bytes.len() as u64;
                }
            }
        }
    }

    pub fn clear(&mut self) {
        self.is_dirty |= !std::mem::take(&mut self.periods).is_empty();
    }
}

fn encode(time: u64, group: &Group, totals: &Totals) -> Vec<u8> {
    let Totals { calls, errors, nanos, max_nanos, returned, changed, memory, is_restricted } = *totals;
    let numbers = Record { time, calls, errors, nanos, max_nanos, returned, changed, is_restricted, ..Record::default() };
    let (database, text) = (group.database.as_deref(), group.text.as_deref());
    Record { user: &group.user, account: group.account, database, digest: group.digest, text, memory: Some(memory), ..numbers }
        .encode()
}
