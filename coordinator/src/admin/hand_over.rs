//! Moves the roles of a stopping leaf to other copies, between transactions.
//!
//! Snapshots and locks do not survive a change of master. So all coordinators let their open transactions end and hold new ones back,
//! until the new masters serve. The change itself is an ordinary failover, whose safety depends on none of these waits.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use stoa_catalog::placement::Copies;
use stoa_catalog::{Catalog, NodeId};
use stoa_engine::{Error, Result};
use stoa_rpc::internal::{Departure, HandOverStep};

use super::departures::POLL;
use super::{ClusterAdmin, mark_offline};

/// Nodes that are signalled within this time stop together.
const TOGETHER: Duration = Duration::from_millis(100);
/// What a coordinator may take for a step, besides its wait.
const REPLY: Duration = Duration::from_secs(1);
/// The longest wait for the resolutions of acknowledged commits.
const RESOLUTIONS: Duration = Duration::from_millis(300);
/// The longest wait for the new masters.
const PROMOTION: Duration = Duration::from_secs(3);

/// Serves a step. `is_closed`: whether this coordinator is stopping.
pub(crate) fn serve(admin: &ClusterAdmin, step: HandOverStep, departure: Departure, is_closed: &dyn Fn() -> bool) -> Result<()> {
    match step {
        HandOverStep::Request => return lead(admin, departure, is_closed),
        HandOverStep::Settle => admin.departures.settle(patience(departure)),
        HandOverStep::Pause => {
            admin.departures.note(departure);
            admin.departures.pause(patience(departure));
        }
        HandOverStep::Resume => {
            admin.catch_up(0);
            admin.departures.resume();
        }
    }
    Ok(())
}

/// How long a step waits for transactions.
fn patience(departure: Departure) -> Duration {
    departure.limit / 3
}

fn lead(admin: &ClusterAdmin, departure: Departure, is_closed: &dyn Fn() -> bool) -> Result<()> {
    let (id, deadline) = (NodeId(departure.leaf), Instant::now() + departure.limit);
    let is_due = || match admin.leads() && !is_closed() {
        true => Ok(has_successors(admin, id)),
        false => Err(Error::retryable("this coordinator is no longer the leader")),
    };
    admin.departures.note(departure);
    if !is_due()? {
        return Ok(());
    }
    std::thread::sleep(TOGETHER);
    let catalog = admin.catalog();
    let others = catalog.coordinators.iter().filter(|(id, _)| id.0 != admin.node()).map(|(_, other)| other.address.clone());
    // A hung coordinator must not prolong the pause.
    let replies = admin.ask_peers(others, REPLY, |peer| peer.status());
    let others: Vec<String> = replies.into_iter().filter_map(|(address, status)| status.map(|_| address)).collect();
    let on_all = |step: HandOverStep| {
        let departure = Departure { limit: deadline.saturating_duration_since(Instant::now()), ..departure };
        std::thread::scope(|scope| {
            scope.spawn(|| {
                admin.ask_peers(others.clone(), patience(departure) + REPLY, move |peer| peer.hand_over(step, departure))
            });
            serve(admin, step, departure, is_closed)
        })
    };
    if (others.len() + 1) * 2 <= catalog.coordinators.len() || !is_due()? {
        return Ok(());
    }
    on_all(HandOverStep::Settle)?;
    let moving = admin.departures.moving.try_lock_until(deadline);
    if moving.is_none() || !is_due()? {
        return Ok(());
    }
    on_all(HandOverStep::Pause)?;
    let moved = is_due().and_then(|is_due| if is_due { move_roles(admin, id) } else { Ok(()) });
    on_all(HandOverStep::Resume).and(moved)
}

/// The partitions in which a leaf is the master or in sync, with their database and ordinal.
fn roles_of(catalog: &Catalog, leaf: NodeId) -> impl Iterator<Item = (&String, u32, &Copies)> {
    let all = catalog.databases.iter().flat_map(|(name, database)| {
        (0u32..).zip(&database.partitions).map(move |(ordinal, partition)| (name, ordinal, &partition.copies))
    });
    all.filter(move |(_, _, copies)| copies.roles().any(|copy| copy == leaf))
}

/// Whether a partition of an online leaf has another copy that stays.
fn has_successors(admin: &ClusterAdmin, leaf: NodeId) -> bool {
    let (catalog, reports) = (admin.catalog(), admin.supervision.reports());
    let stops = |id: NodeId| reports.get(&id).is_some_and(|report| admin.departures.is_stopping(id, report.incarnation));
    let stays = |id: NodeId| id != leaf && catalog.is_online(id) && !stops(id);
    catalog.is_online(leaf) && roles_of(&catalog, leaf).any(|(_, _, copies)| copies.roles().any(stays))
}

fn move_roles(admin: &ClusterAdmin, id: NodeId) -> Result<()> {
    let before = admin.catalog();
    let Some(address) = before.leaves.get(&id).map(|leaf| &leaf.address) else { return Ok(()) };
    wait_until(RESOLUTIONS, || admin.ask_reports(|leaf| leaf.address == *address).values().all(|report| report.none_prepared));
    admin.supervision.exclusively(|| mark_offline(admin, id))?;
    tracing::info!(leaf = address, "leaf is stopping: marked offline, handing over to replicas");
    wait_until(PROMOTION, || is_replaced(admin, &before, id));
    Ok(())
}

/// Whether the partitions that a leaf had `before` serve without it.
fn is_replaced(admin: &ClusterAdmin, before: &Catalog, leaf: NodeId) -> bool {
    let (catalog, mut masters) = (admin.catalog(), BTreeMap::<_, Vec<u32>>::new());
    for (name, ordinal, _) in roles_of(before, leaf) {
        let Some(now) = catalog.databases.get(name).and_then(|database| database.partitions.get(ordinal as usize)) else {
            continue;
        };
        let Some(master) = now.copies.master.filter(|id| catalog.is_online(*id)) else { continue };
        if now.copies.replicas.contains(&leaf) {
            return false;
        }
        masters.entry((&catalog.leaves[&master].address, name)).or_default().push(ordinal);
    }
    // Statistics need a serving master with a lease, and cost nothing for a table that does not exist.
    let masters = Vec::from_iter(masters);
    let replies = stoa_rpc::parallel::map(&masters, masters.len(), |((address, name), ordinals)| {
        admin.leaves.leaf(address)?.table_statistics(name, ordinals, &[String::new()])
    });
    replies.iter().all(std::result::Result::is_ok)
}

fn wait_until(limit: Duration, is_done: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_done() && began.elapsed() < limit {
        std::thread::sleep(POLL);
    }
}
