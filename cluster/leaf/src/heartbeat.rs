//! Heartbeats: a leaf applies the leader's orders and reports on its copies.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use stoa_rpc::Result;
use stoa_rpc::identity::NodeDirectory;
use stoa_rpc::replication::{OrderReceiver, Orders, Report};

use crate::links::Links;
use crate::{Leaf, now};

/// After so many heartbeats without a timestamp, the coordinators are of a release that sends none.
const LEGACY_HEARTBEATS: u64 = 25;

/// The state of the exchange of orders and reports with the leader.
#[derive(Default)]
pub(crate) struct Heard {
    receiver: OrderReceiver,
    /// The version of the orders that are kept to.
    pub version: u64,
    /// The last report.
    sequence: u64,
    /// When it last got orders.
    pub at: Option<Instant>,
    /// 1 + the version that was kept to when REFERENCE tables were last to be changed; 0: they never were.
    reference_changed: u64,
    links: Links,
    /// What the leader finds wrong with its clock, links or latency.
    pub fault: String,
}

impl Leaf {
    pub(crate) fn answer_heartbeat(&self, message: &Arc<Orders>) -> Result<Report> {
        let mut heard = self.heard.lock();
        let orders = &heard.receiver.expand(message);
        if let Some(roster) = &orders.roster {
            self.identity.check_unbound(roster, &orders.copies, || self.databases.held())?;
            self.identity.accept(roster, orders.version < heard.version)?;
        }
        self.clock.set_feature_level(self.identity.local().level);
        // Before the orders apply: the history of a new master must begin after the commits of the old one.
        self.clock.exchange(message.timestamp);
        if heard.sequence == LEGACY_HEARTBEATS {
            self.clock.fall_back_to(now());
        }
        if self.runner.changes_reference.swap(false, Ordering::Relaxed) {
            heard.reference_changed = heard.version + 1;
        }
        let supersedes = orders.supersedes > 0 && orders.supersedes == heard.version;
        if orders.version >= heard.version.max(1) || supersedes {
            let (incarnation, sequence) = message.processed;
            let processed = if incarnation == self.incarnation { sequence } else { 0 };
            self.repair.follow(orders);
            self.databases.settle_splits(orders, || self.databases.order(orders, processed, &self.sender));
            heard.version = orders.version;
            if orders.timestamp > 0 {
                heard.links.set_peers(&orders.peers);
                heard.fault.clone_from(&orders.fault);
            }
            if !orders.catalog.is_empty() {
                self.kept.keep(orders.version, orders.catalog.clone());
            }
        }
        // Clock samples also come from removed coordinators. ADD LEAF must not take them for orders of another cluster.
        if orders.version > 0 || orders.timestamp == 0 {
            heard.at = Some(Instant::now());
        }
        self.decisions.expire(&self.databases);
        let reference = if orders.id == 0 { vec![] } else { self.databases.reference_states() };
        let report = Report { reference, ..self.next_report(&mut heard) };
        self.maintain_journal(report.free);
        Ok(heard.receiver.shorten(orders, report))
    }

    fn next_report(&self, heard: &mut Heard) -> Report {
        heard.sequence += 1;
        self.latency.set_links(heard.links.round_trips());
        let copies = self.with_read_failures(self.databases.report(heard.sequence));
        Report {
            incarnation: self.incarnation,
            sequence: heard.sequence,
            version: heard.version,
            links: heard.links.report(&self.runner.peers, &copies),
            copies,
            damage: [self.integrity.warnings(), self.databases.journal.warnings()].concat(),
            free: self.databases.free(),
            rate: self.sender.pace.rate(),
            kept: self.kept.version(),
            reference_changed: heard.reference_changed.max(1),
            oldest: self.runner.oldest().max(self.clock.oldest_hold()),
            queries: self.runner.running(),
            none_prepared: !self.databases.has_prepared(),
            time: now(),
            timestamp: self.clock.exchange(0),
            ..Report::default()
        }
    }
}
