//! Outcomes of transactions, from the partitions that decided them.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use stoa_engine::{Result, wait};
use stoa_exec::CancelToken;
use stoa_rpc::leaf::{LeafService, REFERENCE};
use stoa_rpc::session::StatementOutcome;

use super::Shared;
use super::client_transactions::{FENCED, KEPT};
use super::fragments::in_parallel;
use super::in_doubt::master;
use super::resolution::Decided;

/// The pause between two calls to a partition that does not answer and must.
pub(super) const ASK: Duration = Duration::from_millis(100);
/// A commit that is still in doubt somewhere is acknowledged only after this time. By then reads wait for it there, whatever their timestamps
/// ([`stoa_columnstore::Database::settled_timestamp`]).
pub(super) const IN_DOUBT_DELAY: Duration = Duration::from_secs(1);
/// How many partitions are asked at once for a client: when a coordinator is lost all of its clients ask.
const AT_ONCE: usize = 8;

impl Shared {
    /// Advances the clocks here and on a leaf past each other. In an archive, a resolution must be later than its decision.
    pub(super) fn exchange_clocks(&self, leaf: &dyn LeafService) -> stoa_rpc::Result<()> {
        if self.admin.catalog().feature_level >= stoa_catalog::FeatureLevel::V2 {
            self.clock.observe(leaf.exchange_clocks(self.clock.tick())()?);
        }
        Ok(())
    }

    /// The commit timestamp of a transaction, from the master of its deciding partition.
    pub(super) fn decision(
        &self,
        leaf: &dyn LeafService,
        decider: (&str, u32),
        transaction: u64,
    ) -> stoa_rpc::Result<Option<u64>> {
        let outcome = leaf.outcome(decider.0, decider.1, transaction)?;
        self.exchange_clocks(leaf).map(|()| outcome)
    }

    /// Asks a partition for the outcome of a transaction until it is known, for a while, or until `over`; `None`: it did not answer. One
    /// that is asked has decided then, if it had not: what it does not know never commits.
    pub(super) fn ask(
        &self,
        (database, ordinal): (&str, u32),
        transaction: u64,
        cancel: &CancelToken,
        over: &dyn Fn() -> bool,
    ) -> Option<Option<u64>> {
        let began = Instant::now();
        loop {
            let (current, children) = self.admin.catalog().descendants(database, ordinal);
            let (database, ordinal) = (current.as_str(), children.start);
            let leaf = master(self, database, ordinal).and_then(|address| self.leaves.leaf(&address).ok());
            let outcome = leaf.and_then(|leaf| self.decision(&*leaf, (database, ordinal), transaction).ok());
            if outcome.is_some() || over() || began.elapsed() > self.retry_limit.0 || wait(ASK, cancel).is_err() {
                return outcome;
            }
        }
    }

    /// The outcome of a change of a database that has been, or would be, decided under one of these numbers. Only its coordinator had the
    /// deciding partition: all of them are asked. Partitions that had prepared the change are resolved, so that no query waits for them.
    pub(super) fn outcome(&self, database: &str, transactions: &[u64], cancel: &CancelToken) -> Result<StatementOutcome> {
        let database = &self.admin.catalog().current_name(database);
        let partitions: Vec<u32> = (0u32..).zip(&self.admin.database(database)?.masters).map(|(ordinal, _)| ordinal).collect();
        let (committed, began) = (OnceLock::new(), Instant::now());
        let over = || committed.get().is_some() || began.elapsed() > self.retry_limit.0;
        let some: Vec<&[u32]> = partitions.chunks(partitions.len().div_ceil(AT_ONCE).max(1)).collect();
        let silent = in_parallel(&some, |some| {
            let mut silent = None;
            for (ordinal, transaction) in some.iter().flat_map(|ordinal| transactions.iter().map(move |t| (*ordinal, *t))) {
                let outcome = self.ask((database, ordinal), transaction, cancel, &over);
                let kept = if let Some(Some(timestamp)) = outcome {
                    // Queries through this coordinator see it from now on.
                    self.clock.observe(timestamp);
                    // One of them at most is committed.
                    let _ = committed.set((transaction, timestamp));
                    self.transactions.unconfirmed.add(self.decided_anywhere(database, transaction, Some(timestamp)));
                    KEPT
                } else {
                    FENCED
                };
                self.transactions.forget(database, ordinal, transaction, kept);
                silent = silent.or(outcome.is_none().then_some(ordinal));
            }
            Ok(silent)
        })?;
        if let Some(now) = self.admin.catalog().split_from(database) {
            // Any of the new partitions may have decided it.
            return self.outcome(&now.name, transactions, cancel);
        }
        let outcome = match (committed.into_inner(), silent.into_iter().flatten().next()) {
            (Some((transaction, timestamp)), _) => {
                if !self.resolve(database, &[transaction], Some(timestamp)) {
                    std::thread::sleep(IN_DOUBT_DELAY);
                }
                StatementOutcome::Committed
            }
            (None, None) => {
                self.resolve(database, transactions, None);
                StatementOutcome::Never
            }
            (None, Some(ordinal)) => {
                StatementOutcome::Unknown(format!("partition {ordinal} of database '{database}' is not responding"))
            }
        };
        tracing::info!(
            database,
            ?transactions,
            ?outcome,
            "a client requested the outcome of a statement whose coordinator was lost"
        );
        Ok(outcome)
    }

    /// Resolves transactions on all partitions that may have prepared them. Those that do not answer are resolved later
    /// ([`super::in_doubt`]). Returns whether all answered.
    fn resolve(&self, database: &str, transactions: &[u64], commit: Option<u64>) -> bool {
        let resolve = |transaction: &u64| {
            let mut decided = self.decided_anywhere(database, *transaction, commit);
            decided.try_resolve(self);
            decided.places.len()
        };
        transactions.iter().map(resolve).sum::<usize>() == 0
    }

    /// A transaction whose participants are unknown.
    fn decided_anywhere(&self, database: &str, transaction: u64, commit: Option<u64>) -> Decided {
        let now = self.admin.database(database).unwrap_or_default();
        let masters = now.masters.iter().map(|master| master.clone().unwrap_or_default()).zip(0u32..);
        let copies = now.leaves.iter().map(|address| (address.clone(), REFERENCE));
        Decided { database: database.to_owned(), transaction, commit, places: masters.chain(copies).collect() }
    }
}
