//! RECOVER: the catalog of a cluster that lost all of its coordinators, from its leaves.

use std::collections::BTreeMap;

use stoa_catalog::internal::{Metadata, Proposal, Supplement, SupplementChange};
use stoa_catalog::recovery::{Finding, recover_identified};
use stoa_catalog::{Catalog, Command, FeatureLevel};
use stoa_engine::{Error, Outcome, Result, count, text_table};
use stoa_replication::internal::Periods;
use stoa_rpc::replication::{Holdings, NodeInfo};

use super::ClusterAdmin;
use super::feature_level::new_cluster_id;
use super::show::parts;

impl ClusterAdmin {
    /// Makes the catalog of what these leaves hold.
    pub(super) fn recover(&self, addresses: &[String]) -> Result<String> {
        let _changing = self.changing.lock();
        let (catalog, supplement, findings) = self.recovered(addresses)?;
        let (leaves, databases) = (catalog.leaves.len(), catalog.databases.len());
        let warnings = findings.iter().filter(|finding| matches!(finding.action, "WARNING" | "OFFLINE")).count();
        let mut proposal = Proposal::Command(Command::Recover(Box::new(catalog)));
        if supplement != Supplement::default() {
            proposal = Proposal::Batch(vec![proposal, Proposal::Supplement(SupplementChange::Recover(Box::new(supplement)))]);
        }
        self.membership.submit(proposal)?;
        addresses.iter().try_for_each(|address| self.assign_id(address))?;
        self.order(addresses)?;
        let (databases, leaves) = (count(databases, "database"), count(leaves, "leaf"));
        Ok(format!("{databases} on {leaves} recovered, {}", count(warnings, "warning")))
    }

    /// What [`ClusterAdmin::recover`] would do.
    pub(super) fn explain_recover(&self, addresses: &[String]) -> Result<Outcome> {
        table(&self.recovered(addresses)?.2)
    }

    fn recovered(&self, addresses: &[String]) -> Result<(Catalog, Supplement, Vec<Finding>)> {
        let current = self.catalog();
        check_empty(&current)?;
        let (mut held, mut nodes) = (BTreeMap::new(), BTreeMap::new());
        for address in addresses {
            let (holdings, node) =
                self.leaves.inspect(address, |leaf| leaf.holdings().map(|held| (held, leaf.node_info())))??;
            if holdings.silent < Periods::current().orphaned() {
                let what = format!("leaf {address} received a heartbeat {:.1} s ago", holdings.silent.as_secs_f64());
                let way_out = "its cluster still has a leader: connect to that coordinator, or shut it down permanently first";
                return Err(Error::Invalid(format!("{what}: {way_out}")));
            }
            held.insert(address.clone(), holdings);
            nodes.insert(address.clone(), node);
        }
        check_identities(&held, &nodes)?;
        let (mut catalog, findings) = recover_identified(&current, &held, &nodes);
        // With the former ID, lost coordinators that return could append their Raft log to this one.
        if catalog.cluster_id == 0 && catalog.feature_level >= FeatureLevel::V1 {
            catalog.cluster_id = new_cluster_id();
        }
        let copies = held.values().filter_map(|held| Metadata::decode_copy(&held.catalog).ok());
        let newest = copies.max_by_key(|copy| copy.catalog.version).unwrap_or_default();
        check_accounts(&self.metadata(), &newest)?;
        Ok((catalog, Supplement::clone(&newest.supplement), findings))
    }
}

/// The leaves must be distinct nodes of one cluster.
fn check_identities(held: &BTreeMap<String, Holdings>, nodes: &BTreeMap<String, NodeInfo>) -> Result<()> {
    let catalogs = || held.values().filter_map(|held| Catalog::decode_copy(&held.catalog).ok());
    let related = |a: u64, b: u64| a == b || catalogs().any(|kept| kept.has_had_id(a) && kept.has_had_id(b));
    let identified: Vec<_> =
        nodes.iter().map(|(address, node)| (address, node.identity)).filter(|(_, id)| id.cluster != 0).collect();
    for (at, (address, id)) in identified.iter().enumerate() {
        if let Some((other, known)) =
            identified[..at].iter().find(|(_, known)| !related(known.cluster, id.cluster) || known == id)
        {
            let what = if known == id { "have the same node ID" } else { "belong to different clusters" };
            return Err(Error::Invalid(format!("leaves {other} and {address} {what}")));
        }
    }
    Ok(())
}

/// Accounts are merged by name. The members of a role would get the privileges of a user of that name, and a recovered user the roles
/// and the old password of its namesake.
fn check_accounts(current: &Metadata, recovered: &Metadata) -> Result<()> {
    let is_role = |name: &&String| recovered.supplement.accounts.get(*name).is_some_and(|details| details.role.is_some());
    let is_user = |name: &&String| recovered.catalog.users.contains_key(*name);
    let shared = current.catalog.users.keys().find(is_role).or_else(|| current.supplement.accounts.keys().find(is_user));
    let Some(name) = shared else { return Ok(()) };
    let what = format!("this coordinator and the recovered catalog have different accounts named '{name}'");
    Err(Error::Invalid(format!("{what}: drop it here, or start again with an empty data directory")))
}

/// RECOVER adds nothing to a catalog, and takes nothing from it.
fn check_empty(catalog: &Catalog) -> Result<()> {
    if catalog.leaves.is_empty() && catalog.databases.is_empty() {
        return Ok(());
    }
    let (leaves, databases) = (count(catalog.leaves.len(), "leaf"), count(catalog.databases.len(), "database"));
    let what = format!("the catalog has {leaves} and {databases}");
    let way_out = "RECOVER only replaces lost coordinators; use ADD LEAF to add a leaf";
    Err(Error::Invalid(format!("{what}: {way_out}")))
}

fn table(findings: &[Finding]) -> Result<Outcome> {
    let row = |finding: &Finding| {
        let (host, port) = parts(&finding.leaf);
        let position = finding.position.map(|(term, lsn)| format!("{term}:{lsn}")).unwrap_or_default();
        let ordinal = finding.ordinal.map(|ordinal| ordinal.to_string()).unwrap_or_default();
        [finding.action.to_owned(), finding.database.clone(), ordinal, host, port, position, finding.details.clone()]
    };
    let rows: Vec<_> = findings.iter().map(row).collect();
    text_table(&["Action", "Database", "Ordinal", "Host", "Port", "Position", "Details"], &rows)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use stoa_catalog::internal::{AccountChange, apply};

    use super::*;

    fn with(changes: Vec<AccountChange>) -> Metadata {
        let (mut catalog, mut supplement) = (Catalog::default(), Supplement::default());
        apply(&mut catalog, &mut supplement, &Proposal::Supplement(SupplementChange::Accounts(changes))).unwrap();
        Metadata { catalog: Arc::new(catalog), supplement: Arc::new(supplement) }
    }

    #[test]
    fn different_accounts_of_one_name_are_not_merged() {
        let user = || AccountChange::CreateUser("Admin".into(), "hash".into());
        let (plain, role) = (with(vec![user()]), with(vec![AccountChange::CreateRole("admin".into())]));
        let rotating = with(vec![user(), AccountChange::RetainPassword("admin".into(), true)]);
        for (current, recovered) in [(&plain, &role), (&role, &plain), (&rotating, &plain)] {
            assert!(check_accounts(current, recovered).is_err_and(|error| error.to_string().contains("named 'admin'")));
        }
        for (current, recovered) in [(&plain, &plain), (&plain, &rotating), (&role, &role), (&Metadata::default(), &role)] {
            assert!(check_accounts(current, recovered).is_ok());
        }
    }
}
