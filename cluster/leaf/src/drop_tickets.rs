//! Refuses the drops of a former leader, which could hit a newer table or database of the same name.
//!
//! A leader gets a ticket before it confirms its leadership. A successor gets its own before it uses a name, which voids the former.
//! Terms are only compared for equality, because RECOVER starts them again.

use parking_lot::RwLock;
use stoa_rpc::{Failure, FailureKind, Result};

/// The valid ticket. Running changes hold the lock, so that they end before the next one is issued.
pub(crate) struct DropTickets(RwLock<Issued>);

struct Issued {
    term: Option<u64>,
    ticket: u64,
}

impl DropTickets {
    /// Tickets count from the time at which the leaf started, so a restart voids them too.
    pub fn new(incarnation: u64) -> DropTickets {
        DropTickets(RwLock::new(Issued { term: None, ticket: incarnation }))
    }

    pub fn issue(&self, term: u64) -> u64 {
        if let Issued { term: Some(last), ticket } = *self.0.read()
            && last == term
        {
            return ticket;
        }
        let mut issued = self.0.write();
        if issued.term.replace(term) != Some(term) {
            issued.ticket += 1;
        }
        issued.ticket
    }

    /// Runs a change if its ticket is valid.
    pub fn redeem(&self, ticket: u64, run: impl FnOnce() -> Result<()>) -> Result<()> {
        let issued = self.0.read();
        if issued.ticket != ticket {
            return Err(Failure::new(FailureKind::Retryable, "the leader has changed or the leaf has restarted: try again"));
        }
        run()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_is_void_after_another_term_or_a_restart() {
        let tickets = DropTickets::new(1000);
        let is_valid = |tickets: &DropTickets, ticket| tickets.redeem(ticket, || Ok(())).is_ok();
        let first = tickets.issue(7);
        assert_eq!(tickets.issue(7), first);
        assert!(is_valid(&tickets, first));
        let second = tickets.issue(8);
        assert!(is_valid(&tickets, second) && !is_valid(&tickets, first));
        // The former leader asks again before it learns of its successor.
        let third = tickets.issue(7);
        assert!(!is_valid(&tickets, first));
        let restarted = DropTickets::new(2000);
        restarted.issue(7);
        assert!(!is_valid(&restarted, first) && !is_valid(&restarted, third));
    }
}
