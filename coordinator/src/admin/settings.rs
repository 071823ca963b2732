//! The global settings of a cluster. The values from SQL are in the catalog's supplement, which every node follows.
//!
//! A cluster never restarts as a whole, so SET GLOBAL persists its value too, and RESET PERSIST takes effect at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_catalog::LeafState;
use stoa_catalog::internal::{Proposal, SupplementChange};
use stoa_engine::Result;
use stoa_engine::internal::{GlobalSettings, NodeSettings, SettingReport, report_settings};

use super::ClusterAdmin;
use super::processes::REPLY_LIMIT;
use crate::cluster::sessions::ask_settings;
use crate::supervision::thread;

/// How long a change waits for the leaves. Slower ones get it later.
const LEAF_WAIT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(5);
/// How long the follower keeps the coordinator alive at a time.
const FOLLOW_WAIT: Duration = Duration::from_secs(1);

/// The settings of a coordinator.
#[derive(Default)]
pub(crate) struct CoordinatorSettings {
    pub node: Arc<GlobalSettings>,
    /// Keeps an older catalog from being applied after a newer one.
    following: Mutex<()>,
}

/// The settings of a coordinator, as of its catalog.
pub fn current_settings(admin: &ClusterAdmin) -> &Arc<GlobalSettings> {
    let _following = admin.settings.following.lock();
    admin.settings.node.follow(&admin.metadata().supplement.settings);
    &admin.settings.node
}

/// Applies each change of the settings when it arrives, as long as the coordinator lives.
///
/// # Errors
/// If there is no thread for it.
pub fn follow_settings(admin: &Arc<ClusterAdmin>) -> Result<()> {
    let admin = Arc::downgrade(admin);
    thread("stoa-settings", move || {
        while let Some(admin) = admin.upgrade() {
            let version = admin.catalog().version;
            current_settings(&admin);
            admin.wait_for_change(version, FOLLOW_WAIT);
        }
    })
}

/// Changes the settings as the leader, and waits for the other nodes.
pub(crate) fn store(admin: &ClusterAdmin, values: BTreeMap<String, Option<String>>) -> Result<()> {
    admin.submit(Proposal::Supplement(SupplementChange::Settings(values)), "changing a global setting")?;
    let (version, began) = (admin.catalog().version, Instant::now());
    while began.elapsed() < LEAF_WAIT {
        let (catalog, reports) = (admin.catalog(), admin.supervision.reports());
        let mut online = catalog.leaves.keys().filter(|id| catalog.is_online(**id));
        if online.all(|id| reports.get(id).is_some_and(|report| report.kept >= version)) {
            break;
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

pub(crate) fn own_report(admin: &ClusterAdmin) -> Vec<SettingReport> {
    report_settings(current_settings(admin), Some(&admin.session_defaults))
}

/// The settings of all nodes.
pub(crate) fn reports(admin: &ClusterAdmin) -> Vec<NodeSettings> {
    let (catalog, own) = (admin.catalog(), admin.node());
    let others = catalog.coordinators.iter().filter(|(id, _)| id.0 != own).map(|(_, other)| other.address.clone());
    let others =
        admin.ask_peers(others, REPLY_LIMIT, ask_settings).into_iter().map(|(address, reply)| (address, reply.flatten()));
    let coordinators = [(admin.advertised_address().to_owned(), Some(own_report(admin)))].into_iter().chain(others);
    let replies = admin.ask_leaves(|leaf| leaf.state != LeafState::Offline, |leaf| leaf.settings());
    let mut replies: BTreeMap<_, _> = replies.into_iter().filter_map(|(id, _, reply)| Some((id, reply.ok()?))).collect();
    let leaves = catalog.leaves.iter().map(|(id, leaf)| {
        let settings = replies.remove(id).and_then(|reply| serde_json::from_slice(&reply).ok());
        NodeSettings { address: leaf.address.clone(), kind: "leaf", settings }
    });
    coordinators.map(|(address, settings)| NodeSettings { address, kind: "coordinator", settings }).chain(leaves).collect()
}
