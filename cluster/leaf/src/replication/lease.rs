//! Leases (Gray and Cheriton, 1989): pure, with the monotonic time of the local process as a parameter.
//!
//! A copy that grants a lease promises not to act as master until it expires. Only a copy that commits wait for can be promoted, so a master
//! with a grant from each of them has no successor ([`super::FedCopies::has_lease`]). Coordinators take no part.

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_replication::internal::Periods;
use stoa_rpc::replication::LeaseRequest;

/// How long a master relies on a grant at most, from when it sent the request.
pub const LEASE: Duration = Periods::DEFAULT.lease;
/// How long a grant binds a copy, from when it got the request. The margin covers clock drift. It ends before a killed leaf is detected.
pub const PROMISE: Duration = Periods::PROMISE;

/// The leases that a copy has granted.
#[derive(Clone, Debug, Default)]
pub struct Promises {
    /// Masters of earlier terms are refused.
    term: u64,
    /// Expiry by holder.
    granted: BTreeMap<u64, Duration>,
}

impl Promises {
    /// For a copy that was found on disk: the previous process may have granted a lease just before it ended.
    #[must_use]
    pub fn after_restart(term: u64, now: Duration) -> Promises {
        Promises { term, granted: BTreeMap::from([(0, now + PROMISE)]) }
    }

    /// Refuses the masters before a term from now on.
    pub fn fence(&mut self, term: u64) {
        self.term = term;
    }

    /// Grants or releases a lease. Returns whether it was granted.
    pub fn answer(&mut self, request: &LeaseRequest, now: Duration) -> bool {
        self.granted.retain(|holder, until| *until > now && !(request.release && *holder == request.holder));
        let grants = !request.release && request.term >= self.term;
        if grants {
            self.granted.insert(request.holder, now + PROMISE);
        }
        grants
    }

    /// Whether a copy whose log is in `log_term` may begin as the master of `term`. One that resumes its own term has waited before.
    #[must_use]
    pub fn allow(&self, term: u64, log_term: u64, now: Duration) -> bool {
        term == log_term || self.granted.values().all(|until| *until <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FedCopies;

    const ZERO: Duration = Duration::ZERO;

    #[test]
    fn a_successor_waits_for_expiry_or_release() {
        let (mut promises, request) = (Promises::default(), LeaseRequest { term: 1, holder: 7, ..LeaseRequest::default() });
        assert!(promises.answer(&request, ZERO));
        promises.fence(2);
        assert!(!promises.answer(&request, LEASE));
        promises.answer(&LeaseRequest { release: true, holder: 6, ..request.clone() }, LEASE);
        assert!(!promises.allow(2, 1, LEASE) && promises.allow(2, 1, PROMISE));
        promises.answer(&LeaseRequest { release: true, ..request }, LEASE);
        assert!(promises.allow(2, 1, LEASE));
        let restarted = Promises::after_restart(1, ZERO);
        assert!(!restarted.allow(2, 1, LEASE) && restarted.allow(1, 1, ZERO));
    }

    #[test]
    fn a_lease_needs_every_copy_that_can_be_promoted() {
        let mut copies = FedCopies::new(1);
        copies.keep(&["replica".into()], &["spare".into()], 0);
        assert!(!copies.has_lease(ZERO));
        copies.granted("replica", ZERO);
        assert!(copies.has_lease(ZERO) && !copies.has_lease(LEASE));
        copies.acknowledge("spare", 1);
        assert!(!copies.has_lease(ZERO));
    }
}
