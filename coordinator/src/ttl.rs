//! Expiry of rows on a cluster. The leader runs the timer and keeps its state in the catalog, where the next leader finds it.

use std::sync::atomic::{AtomicBool, Ordering};

use stoa_catalog::Command;
use stoa_engine::{RetryLimit, TtlTimer, ttl_warning};
use stoa_exec::CancelToken;

use crate::CLUSTER;
use crate::admin::{ClusterAdmin, TableClass};
use crate::cluster::{Cluster, Shared};

/// Runs until `ended` is set.
pub(crate) fn run(shared: &Shared, ended: &AtomicBool) {
    // A table with an offline partition must not hold up the others.
    let shared = &Shared { retry_limit: RetryLimit::NEVER, ..shared.clone() };
    let (admin, mut timer) = (&shared.admin, None);
    let save = |state| drop(admin.change(&Command::SetTtlClock(state)));
    while !ended.load(Ordering::Relaxed) {
        if !admin.leads() {
            timer = None;
        } else if admin.clock_is_trusted() && (timer.is_some() || admin.confirm().is_ok()) {
            let timer = timer.get_or_insert_with(|| TtlTimer::new(admin.ttl, &admin.catalog().ttl_clock));
            timer.tick(&Cluster::named("", CLUSTER, shared), &save, &CancelToken::default());
        }
        std::thread::sleep(TtlTimer::TICK);
    }
}

/// A warning for each table whose expiry is paused.
pub(crate) fn warnings(admin: &ClusterAdmin) -> Vec<String> {
    let mut warnings = vec![];
    for (name, database) in admin.catalog().live_databases() {
        warnings.extend(admin.tables_of(name, TableClass::Paused).iter().filter_map(|def| ttl_warning(database.sql_name(), def)));
    }
    warnings
}
