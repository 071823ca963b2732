//! Keeps the ranges that coordinators have reserved apart from explicit values and from `setval`.
//!
//! A coordinator uses its range only for `id_lease` after it last saw that the sequence still ends there. Any later reservation
//! therefore revokes the range. A statement with explicit values first reserves past them. If they may lie in a range that it has revoked,
//! it waits for the end of that lease before it writes.
//!
//! Coordinators exchange no messages, so a dead or unreachable one delays nobody. The stored value serves as the sequence's version,
//! since it only grows under one version of the catalog.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use stoa_replication::internal::Periods;

/// Outlasts the longest [`Periods::id_lease`]. As for other leases, the rates of monotonic clocks may differ by a tenth.
/// A longer lease would save reads of the sequence, but delay imports more.
pub(crate) const REVOCATION_TIME: Duration = Duration::from_millis(112);

pub(crate) const ALL_VALUES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// One coordinator's knowledge of a sequence.
#[derive(Default)]
pub(crate) struct Lease {
    /// The `last_value` that this coordinator wrote last.
    pub written: Option<i64>,
    expires: Option<Instant>,
    /// Values that other coordinators may still generate, and until when.
    revoked: Vec<(RangeInclusive<i64>, Instant)>,
}

impl Lease {
    pub fn covers(&self, time: Instant) -> bool {
        self.expires.is_some_and(|expires| time < expires)
    }

    /// `requested` is when the read or write of the sequence began.
    pub fn renew(&mut self, requested: Instant) {
        self.expires = Some(requested + Periods::current().id_lease);
    }

    /// Records a committed write, which replaced a value of at most `previous`.
    pub fn record(&mut self, previous: i64, written: i64, now: Instant) {
        self.revoked.retain(|(_, until)| now < *until);
        let first = match self.written.replace(written) {
            Some(own) if own == previous => return,
            Some(own) if own < previous => own + 1,
            _ => i64::MIN,
        };
        self.revoked.push((first..=previous, now + REVOCATION_TIME));
    }

    /// The time until no other coordinator generates any of these values.
    pub fn delay(&self, values: &RangeInclusive<i64>, now: Instant) -> Duration {
        let overlapping = self.revoked.iter().filter(|(range, _)| range.start() <= values.end() && values.start() <= range.end());
        overlapping.map(|(_, until)| until.saturating_duration_since(now)).max().unwrap_or_default()
    }

    /// Conditions on the stored value under which a write of these values needs no delay, the most precise first.
    /// UPDATE does not return the value that it replaces, so the condition that matches has to bound it.
    pub fn uncontended(&self, values: &RangeInclusive<i64>) -> Vec<RangeInclusive<i64>> {
        let below = self.written.unwrap_or(i64::MIN)..=values.start().saturating_sub(1);
        self.written.map(|own| own..=own).into_iter().chain((below.start() < below.end()).then_some(below)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_outlasts_the_lease_of_a_slower_clock() {
        let (mut holder, mut importer, now) = (Lease::default(), Lease::default(), Instant::now());
        holder.renew(now);
        importer.record(127, 171, now);
        assert!(holder.covers(now) && !holder.covers(now + importer.delay(&(71..=170), now) * 9 / 10));
    }

    #[test]
    fn only_values_in_ranges_of_other_coordinators_wait() {
        let (mut lease, began) = (Lease::default(), Instant::now());
        lease.record(0, 10, began);
        assert!(lease.delay(&(1..=9), began).is_zero());
        let now = began + REVOCATION_TIME;
        lease.record(10, 20, now);
        assert!(lease.delay(&ALL_VALUES, now).is_zero());
        lease.record(30, 40, now);
        lease.record(40, 50, now);
        assert_eq!([20, 21, 30, 31].map(|id| lease.delay(&(id..=id), now).is_zero()), [true, false, false, true]);
        // Another coordinator has set the sequence back.
        lease.record(5, 8, now);
        assert_eq!(lease.delay(&(3..=3), now), REVOCATION_TIME);
    }
}
