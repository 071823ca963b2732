//! Databases and availability groups as the copies on the leaves imply them, for a recovery without any catalog.

use std::collections::{BTreeMap, BTreeSet};

use stoa_error::count;
use stoa_replication::{FeatureLevel, Holdings, REFERENCE, parse_split_name};

use super::Finding;
use crate::placement::PlacementKind;
use crate::{Catalog, Database, Partition};

/// The copies of a partition: the term of the last record, by leaf address.
type Holders<'a> = BTreeMap<&'a String, u64>;

/// The leaves whose copies can get a role.
fn current<'a>(holders: &Holders<'a>) -> Vec<&'a String> {
    holders.iter().filter(|(_, term)| Some(*term) == holders.values().max()).map(|(address, _)| *address).collect()
}

/// Adds the databases to an empty catalog, without tables and roles. Returns the group of each leaf.
pub(super) fn infer<'a>(
    catalog: &mut Catalog,
    held: &'a BTreeMap<String, Holdings>,
    findings: &mut Vec<Finding>,
) -> BTreeMap<&'a String, u8> {
    let mut copies: BTreeMap<&String, BTreeMap<u32, Holders<'a>>> = BTreeMap::new();
    for (address, holdings) in held {
        for copy in holdings.copies.iter().filter(|copy| copy.ordinal != REFERENCE) {
            copies.entry(&copy.database).or_default().entry(copy.ordinal).or_default().insert(address, copy.position.term);
        }
    }
    for (&name, ordinals) in &copies {
        let Some(last) = ordinals.keys().max().filter(|last| **last < stoa_columnstore::MAX_PARTITIONS) else { continue };
        let redundancy = redundancy(ordinals, catalog.feature_level);
        let partitions = vec![Partition::default(); *last as usize + 1];
        let what =
            format!("{}, redundancy {redundancy}: if it had more, their rows are missing", count(partitions.len(), "partition"));
        findings.push(Finding::of("CREATE DATABASE", what).in_database(name, None));
        let (name, placement) = (name.clone(), PlacementKind::LoadBalanced);
        let (tables, views, alias, collation, job, asynchronous, splits) = Default::default();
        catalog.databases.insert(
            name.clone(),
            Database { name, alias, redundancy, placement, partitions, tables, views, job, asynchronous, collation, splits },
        );
    }
    if catalog.feature_level >= FeatureLevel::V1 {
        restore_names(catalog, findings);
    }
    let mut partners: BTreeMap<&String, Vec<&String>> = held.keys().map(|address| (address, vec![])).collect();
    for leaves in copies.values().flat_map(BTreeMap::values).map(current) {
        for &leaf in &leaves {
            partners.entry(leaf).or_default().extend(leaves.iter().copied().filter(|other| *other != leaf));
        }
    }
    groups(&partners, catalog.databases.values().map(|database| database.redundancy).fold(2, u8::max))
}

/// Three copies of only a few partitions are the remains of a rebalance.
fn redundancy(partitions: &BTreeMap<u32, Holders<'_>>, level: FeatureLevel) -> u8 {
    let triples = partitions.values().filter(|holders| current(holders).len() >= 3).count();
    if level >= FeatureLevel::V1 && 2 * triples >= partitions.len() {
        return 3;
    }
    1 + u8::from(partitions.values().any(|holders| holders.len() > 1))
}

/// Gives each split database its name from before the splits, unless another one could claim it: that one might have the current rows.
fn restore_names(catalog: &mut Catalog, findings: &mut Vec<Finding>) {
    let bases =
        Vec::from_iter(catalog.databases.keys().map(|name| parse_split_name(name).map_or(&**name, |(base, _)| base).to_owned()));
    for (name, database) in &mut catalog.databases {
        let Some((base, attempt)) = parse_split_name(name) else { continue };
        // Attempts are catalog versions, and the next one must not reuse a storage name.
        catalog.version = catalog.version.max(attempt.into());
        let finding = if bases.iter().filter(|other| *other == base).count() == 1 {
            database.alias = Some(base.to_owned());
            Finding::of("RENAME DATABASE", format!("its name in SQL is {base}"))
        } else {
            Finding::of("WARNING", format!("it keeps this name: leaves have several layouts of {base}, so compare their rows"))
        };
        findings.push(finding.in_database(name, None));
    }
}

/// Separates leaves that share partitions, by DSATUR graph colouring. That is exact for two groups and a heuristic for three.
fn groups<'a>(partners: &BTreeMap<&'a String, Vec<&'a String>>, count: u8) -> BTreeMap<&'a String, u8> {
    let mut groups: BTreeMap<&String, u8> = BTreeMap::new();
    loop {
        let taken = |others: &[&String]| Vec::from_iter(others.iter().filter_map(|other| groups.get(*other).copied()));
        let open = partners.iter().rev().filter(|(leaf, _)| !groups.contains_key(**leaf));
        let open = open.map(|(leaf, others)| (*leaf, taken(others), others.len()));
        let next = open.max_by_key(|(_, taken, degree)| (BTreeSet::from_iter(taken).len(), taken.len(), *degree));
        let Some((leaf, taken, _)) = next else { return groups };
        let conflicts = |group: u8| taken.iter().map(|other| usize::from(*other == group)).sum::<usize>();
        let group = (1..=count).min_by_key(|group| (conflicts(*group), groups.values().filter(|other| *other == group).count()));
        groups.insert(leaf, group.unwrap_or(1));
    }
}
