//! The SHOW statements about a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use stoa_catalog::{Catalog, Leaf, LeafState, NodeId, Partition, Scope, ranges};
use stoa_engine::internal::{Account, AuthContext};
use stoa_engine::{Outcome, Result, text_table};
use stoa_rpc::leaf::REFERENCE;
use stoa_rpc::peer::PeerStatus;
use stoa_rpc::replication::{CopyReport, CopyRole, Report, orphan_database};

use super::probes::{Majority, Probe};
use super::{ClusterAdmin, invalid};
use crate::observer::{FAILED_DISK, clock, room};

const NO_MAJORITY: &str = "no majority of the coordinators is reachable: the catalog is read-only, but queries still run";

/// Host and port of an address.
pub(super) fn parts(address: &str) -> (String, String) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    (host.to_owned(), port.to_owned())
}

fn state(leaf: &Leaf, answers: bool) -> &'static str {
    match (leaf.state, answers) {
        (LeafState::Detached, _) => "detached",
        (LeafState::Online, true) => "online",
        _ => "offline",
    }
}

/// The columns of a node that was asked through the connection to it, and of the time that it took to answer.
fn reached(took: Option<Duration>) -> [String; 3] {
    let latency = took.map(|took| format!("{:.3}", took.as_secs_f64() * 1e3)).unwrap_or_default();
    let (connections, runtime) = if took.is_some() { ("1", "running") } else { ("0", "unreachable") };
    [connections.to_owned(), latency, runtime.to_owned()]
}

/// The details of a leaf: why it is offline, or what is wrong with it.
fn details(leaf: &Leaf, reply: &stoa_rpc::Result<Probe<Report>>, kept_out: &BTreeMap<String, String>) -> String {
    let reply = match reply {
        Ok(reply) => reply,
        Err(failure) => return failure.message.clone(),
    };
    if leaf.state == LeafState::Offline {
        let why = kept_out.get(&leaf.address).cloned();
        return why.unwrap_or_else(|| "it is reachable and waiting for the leader to admit it".to_owned());
    }
    let apart = reply.ahead.and_then(|ahead| clock("this leaf", ahead));
    let failed = reply.answer.copies.iter().find(|copy| !copy.failure.is_empty());
    let failed =
        failed.map(|copy| format!("the copy of partition {} of '{}' is failing: {}", copy.ordinal, copy.database, copy.failure));
    let all: Vec<String> =
        reply.answer.free.and_then(room).into_iter().chain(failed).chain(reply.answer.damage.clone()).chain(apart).collect();
    all.join("; ")
}

impl ClusterAdmin {
    pub(super) fn show_leaves(&self) -> Result<Outcome> {
        let (catalog, asked) = (self.catalog(), self.ask_standing(|_| true));
        let off = asked.iter().any(|(_, leaf, reply)| leaf.state == LeafState::Offline && reply.is_ok());
        let kept_out = if off { self.kept_out() } else { BTreeMap::new() };
        let row = |(id, leaf, reply): (NodeId, Leaf, stoa_rpc::Result<Probe<Report>>)| {
            let (host, port) = parts(&leaf.address);
            let pair = leaf.pair.and_then(|pair| catalog.leaves.get(&pair));
            let (pair_host, pair_port) = pair.map(|pair| parts(&pair.address)).unwrap_or_default();
            let state = state(&leaf, reply.is_ok()).to_owned();
            let [connections, latency, runtime] = reached(reply.as_ref().ok().map(|reply| reply.took));
            let (group, node) = (leaf.group.to_string(), id.0.to_string());
            let free = reply.as_ref().ok().and_then(|reply| reply.answer.free).map(|free| free.to_string()).unwrap_or_default();
            let details = details(&leaf, &reply, &kept_out);
            [host, port, group, pair_host, pair_port, state, connections, latency, node, runtime, free, details]
        };
        let rows: Vec<[String; 12]> = asked.into_iter().map(row).collect();
        let columns = [
            "Host",
            "Port",
            "Availability_Group",
            "Pair_Host",
            "Pair_Port",
            "State",
            "Opened_Connections",
            "Average_Roundtrip_Latency_ms",
            "NodeId",
            "Runtime_State",
            "Free_Disk_Bytes",
            "Details",
        ];
        text_table(&columns, &rows)
    }

    /// Without a majority there is no leader, even if the last one does not know it yet.
    pub(super) fn show_aggregators(&self) -> Result<Outcome> {
        let (consensus, catalog) = (self.membership.consensus()?, self.catalog());
        let (majority, own) = (self.majority(), consensus.id());
        let leader = consensus.leader().filter(|_| majority == Majority::There).map(|member| member.id);
        let standing = self.ask_coordinators();
        let row = |(id, reply): (NodeId, Option<Probe<PeerStatus>>)| {
            let address = catalog.coordinators.get(&id).map_or("", |node| &node.address);
            let (host, port) = parts(address);
            let state = if reply.is_some() { "online" } else { "offline" };
            let [connections, latency, runtime] = reached(reply.as_ref().map(|reply| reply.took));
            let (master, role) = if leader == Some(id) { ("1", "leader") } else { ("0", "follower") };
            let (master, role, node) = (master.to_owned(), role.to_owned(), id.0.to_string());
            let details = match &reply {
                None => Some(format!("it {}", standing.absence(id))),
                Some(_) if id == own && majority == Majority::Lost => Some(NO_MAJORITY.to_owned()),
                Some(_) if id == own && majority == Majority::Failed => Some(FAILED_DISK.to_owned()),
                Some(reply) => reply.ahead.and_then(|ahead| clock("this coordinator", ahead)),
            };
            [host, port, state.to_owned(), connections, latency, master, role, node, runtime, details.unwrap_or_default()]
        };
        let rows: Vec<[String; 10]> = standing.coordinators.clone().into_iter().map(row).collect();
        let columns = [
            "Host",
            "Port",
            "State",
            "Opened_Connections",
            "Average_Roundtrip_Latency_ms",
            "Master_Aggregator",
            "Role",
            "NodeId",
            "Runtime_State",
            "Details",
        ];
        text_table(&columns, &rows)
    }

    pub(super) fn show_databases(&self, auth: &AuthContext<'_>) -> Result<Outcome> {
        let catalog = self.catalog();
        let row = |d: &stoa_catalog::Database| {
            let durability = if d.asynchronous { "async" } else { "sync" };
            let (offline, single) = (ranges(&catalog.offline(d)), ranges(&catalog.without_replica(d)));
            [
                d.sql_name().to_owned(),
                d.partitions.len().to_string(),
                d.redundancy.to_string(),
                durability.to_owned(),
                offline,
                single,
            ]
        };
        let seen = catalog.live_databases().map(|(_, d)| d).filter(|d| auth.sees(&Scope::Database(d.sql_name().to_owned())));
        let mut rows: Vec<[String; 6]> = seen.map(row).collect();
        rows.sort_by_key(|row| row[0].to_lowercase());
        let columns = ["Database", "Partitions", "Redundancy", "Durability", "Offline_Partitions", "Partitions_Without_Replica"];
        text_table(&columns, &rows)
    }

    pub(super) fn show_partitions(&self, database: &str) -> Result<Outcome> {
        let catalog = self.catalog();
        let mut rows = Vec::new();
        for (ordinal, partition) in catalog.resolve(database).map_err(invalid)?.partitions.iter().enumerate() {
            // A master on a lost leaf serves no queries; the leaf is named, as its return brings the partition back.
            let role = |id| if catalog.is_online(id) { "Master" } else { "Offline" };
            let master = partition.copies.master.map(|id| (id, role(id)));
            // One that is lost is shown as little as one that is behind, whether it is still waited for or not.
            let replicas = partition.copies.replicas.iter().filter(|id| catalog.is_online(**id)).map(|id| (*id, "Slave"));
            for (id, role) in master.into_iter().chain(replicas) {
                let (host, port) = catalog.leaves.get(&id).map(|leaf| parts(&leaf.address)).unwrap_or_default();
                rows.push([ordinal.to_string(), host, port, role.into(), "0".into(), partition.term.to_string()]);
            }
            if master.is_none() {
                rows.push([
                    ordinal.to_string(),
                    String::new(),
                    String::new(),
                    "Offline".into(),
                    "0".into(),
                    partition.term.to_string(),
                ]);
            }
        }
        text_table(&["Ordinal", "Host", "Port", "Role", "Locked", "Term"], &rows)
    }

    /// The copies on each leaf, compared with the catalog.
    pub(super) fn show_cluster_status(&self) -> Result<Outcome> {
        let catalog = self.catalog();
        let reports = self.ask_reports(|_| true);
        let acting = masters(&reports);
        let address_of = |id: Option<&NodeId>| id.and_then(|id| catalog.leaves.get(id)).map(|leaf| parts(&leaf.address));
        let mut rows = Vec::new();
        for (id, leaf) in &catalog.leaves {
            let (host, port) = parts(&leaf.address);
            let report = reports.get(id);
            for ((database, ordinal), (metadata, there)) in copies_of(&catalog, *id, report) {
                if catalog.database(&database).is_ok_and(|found| found.dropped().is_some()) {
                    continue;
                }
                let position = there.map(|copy| format!("{}:{}", copy.position.term, copy.position.lsn)).unwrap_or_default();
                let details = there.map(|copy| copy.failure.clone()).unwrap_or_default();
                let name = copy_name(catalog.sql_name(&database), ordinal);
                let (master_host, master_port) = address_of(acting.get(&(&*database, ordinal))).unwrap_or_default();
                let partition = catalog.databases.get(&database).and_then(|d| d.partitions.get(ordinal as usize));
                let expected = partition.and_then(|p| p.copies.master);
                let (expected_host, expected_port) = address_of(expected.as_ref()).unwrap_or_default();
                rows.push([
                    id.0.to_string(),
                    host.clone(),
                    port.clone(),
                    name,
                    role(metadata, there).to_owned(),
                    state(leaf, report.is_some()).to_owned(),
                    position,
                    master_host,
                    master_port,
                    expected.map(|id| id.0.to_string()).unwrap_or_default(),
                    expected_host,
                    expected_port,
                    metadata.to_owned(),
                    details,
                    there.map(|copy| copy.bytes.to_string()).unwrap_or_default(),
                ]);
            }
        }
        text_table(&CLUSTER_STATUS, &rows)
    }
}

/// The columns of SHOW CLUSTER STATUS: the master that acts, and the one that the catalog has.
const CLUSTER_STATUS: [&str; 15] = [
    "Node_ID",
    "Host",
    "Port",
    "Database_Name",
    "Role",
    "State",
    "Position",
    "Master_Host",
    "Master_Port",
    "Metadata_Master_Node_ID",
    "Metadata_Master_Host",
    "Metadata_Master_Port",
    "Metadata_Role",
    "Details",
    "Bytes",
];

/// The leaf that reports to be the master of a partition; of several the one of the latest term.
fn masters(reports: &BTreeMap<NodeId, Report>) -> BTreeMap<(&str, u32), NodeId> {
    let mut masters: BTreeMap<(&str, u32), (u64, NodeId)> = BTreeMap::new();
    let all = reports.iter().flat_map(|(id, report)| report.copies.iter().map(move |copy| (*id, copy)));
    for (id, copy) in all.filter(|(_, copy)| copy.role == CopyRole::Master) {
        let found = masters.entry((&copy.database, copy.ordinal)).or_insert((copy.term, id));
        *found = (*found).max((copy.term, id));
    }
    masters.into_iter().map(|(partition, (_, id))| (partition, id)).collect()
}

/// The name under which a reported copy is listed.
pub(super) fn copy_name(database: &str, ordinal: u32) -> String {
    let database = orphan_database(database).unwrap_or(database);
    if ordinal == REFERENCE { format!("{database}_reference") } else { format!("{database}_{ordinal}") }
}

/// What a copy is, beside the role that the catalog gives it.
fn role(metadata: &str, there: Option<&CopyReport>) -> &'static str {
    match (there, metadata) {
        (None, _) => "Missing",
        (Some(_), "Non-existent") => "Orphan",
        (Some(copy), _) => match copy.role {
            CopyRole::Master => "Master",
            CopyRole::Replica => "Slave",
            CopyRole::None => "Waiting",
        },
    }
}

/// By database and ordinal: the role of a leaf in the catalog, and the report about its copy.
fn copies_of<'a>(
    catalog: &Catalog,
    leaf: NodeId,
    report: Option<&'a Report>,
) -> BTreeMap<(String, u32), (&'static str, Option<&'a CopyReport>)> {
    let mut copies = BTreeMap::new();
    for (name, database) in &catalog.databases {
        for (ordinal, Partition { copies: of, .. }) in (0u32..).zip(&database.partitions) {
            let role = if of.master == Some(leaf) {
                "Master"
            } else if of.replicas.contains(&leaf) {
                "Slave"
            } else if of.spares.contains(&leaf) {
                "Async Slave"
            } else {
                continue;
            };
            copies.insert((name.clone(), ordinal), (role, None));
        }
    }
    for copy in report.iter().flat_map(|report| &report.copies) {
        copies.entry((copy.database.clone(), copy.ordinal)).or_insert(("Non-existent", None)).1 = Some(copy);
    }
    copies
}
