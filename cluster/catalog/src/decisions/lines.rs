//! What was decided about copies, in lines for people: one for all partitions of a database to which the same happens.

use std::collections::BTreeMap;

use crate::placement::Copies;
use crate::{Catalog, Command, NodeId, PartitionChange, partitions_are};

/// A line of the log, and whether it warns: of redundancy that is lost.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Line {
    /// Whether it warns.
    pub warns: bool,
    /// Its words.
    pub text: String,
}

fn line(warns: bool, text: String) -> Line {
    Line { warns, text }
}

/// What a command does to a catalog.
#[must_use]
pub fn of_command(before: &Catalog, command: &Command) -> Vec<Line> {
    match command {
        Command::SetPartitions(changes) => of_changes(before, changes),
        Command::FallBehind { address } => {
            let what = "they will be copied to it again before it rejoins";
            vec![line(false, format!("REFERENCE tables can be changed without leaf {address}: {what}"))]
        }
        // A log that fails begins new terms until it works: the failure is logged once. The others are statements, which are answered.
        _ => vec![],
    }
}

/// What new roles mean for partitions.
#[must_use]
pub fn of_changes(before: &Catalog, changes: &[PartitionChange]) -> Vec<Line> {
    let mut same: BTreeMap<(Line, &str), Vec<u32>> = BTreeMap::new();
    for change in changes {
        let partition = before.databases.get(&change.database).and_then(|d| d.partitions.get(change.partition as usize));
        for line in partition.map(|old| of_copies(before, &old.copies, &change.copies)).unwrap_or_default() {
            same.entry((line, change.database.as_str())).or_default().push(change.partition);
        }
    }
    let whole = |((line, database), mut ordinals): ((Line, &str), Vec<u32>)| {
        ordinals.sort_unstable();
        Line { text: format!("{} {}", partitions_are(&ordinals, database), line.text), ..line }
    };
    same.into_iter().map(whole).collect()
}

/// How the copies of a partition change.
fn of_copies(catalog: &Catalog, old: &Copies, new: &Copies) -> Vec<Line> {
    let on = |id: NodeId| catalog.leaves.get(&id).map_or_else(|| format!("node {}", id.0), |leaf| leaf.address.clone());
    let had = |copies: &Copies, id: NodeId| copies.all().any(|copy| copy == id);
    let mut all = Vec::new();
    if let Some(master) = new.master.filter(|_| new.master != old.master) {
        all.push(line(false, format!("now led by leaf {}", on(master))));
    }
    for copy in new.replicas.iter().filter(|copy| !old.roles().any(|role| role == **copy)) {
        all.push(line(false, format!("synchronized on leaf {}, now a replica", on(*copy))));
    }
    for copy in old.replicas.iter().filter(|copy| new.spares.contains(copy)) {
        all.push(line(true, format!("now written without the replica on leaf {}", on(*copy))));
    }
    for copy in new.spares.iter().filter(|copy| !had(old, **copy)) {
        all.push(line(false, format!("being copied to leaf {}", on(*copy))));
    }
    for copy in old.all().filter(|copy| !had(new, *copy)) {
        all.push(line(false, format!("no longer needed on leaf {}", on(copy))));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::PlacementKind;

    #[test]
    fn a_failover_of_many_partitions_is_a_line() {
        let mut catalog = Catalog::default();
        let mut apply = |command: Command| catalog.apply(&command).unwrap();
        for (address, group) in [("a:1", 1), ("b:1", 2), ("c:1", 2)] {
            apply(Command::AddLeaf { address: address.into(), group: Some(group) });
        }
        let placement = PlacementKind::LoadBalanced;
        apply(Command::CreateDatabase { name: "shop".into(), partitions: 40, redundancy: 1, placement, asynchronous: false });
        let [a, b, c] = ["a:1", "b:1", "c:1"].map(|address| catalog.leaf(address).unwrap().0);
        let copies = |master, replicas: &[NodeId], spares: &[NodeId]| Copies {
            master: Some(master),
            replicas: replicas.to_vec(),
            spares: spares.to_vec(),
        };
        let change = |partition, copies| PartitionChange { database: "shop".into(), partition, term: 1, copies };
        let lines = |before: &Copies, after: &Copies| -> Vec<String> {
            let mut catalog = catalog.clone();
            catalog.databases.get_mut("shop").unwrap().partitions.iter_mut().for_each(|p| p.copies = before.clone());
            let command = Command::SetPartitions((0..40).map(|partition| change(partition, after.clone())).collect());
            of_command(&catalog, &command).into_iter().map(|line| format!("{} {}", line.warns, line.text)).collect()
        };
        let all = "partitions 0-39 of 'shop' are";
        let whole = copies(a, &[b], &[]);
        assert_eq!(lines(&whole, &copies(a, &[], &[b])), [format!("true {all} now written without the replica on leaf b:1")]);
        assert_eq!(lines(&whole, &copies(b, &[a], &[])), [format!("false {all} now led by leaf b:1")]);
        assert_eq!(lines(&copies(a, &[], &[b]), &whole), [format!("false {all} synchronized on leaf b:1, now a replica")]);
        assert_eq!(lines(&whole, &copies(a, &[b], &[c])), [format!("false {all} being copied to leaf c:1")]);
        assert_eq!(lines(&copies(a, &[c], &[b]), &copies(a, &[c], &[])), [format!("false {all} no longer needed on leaf b:1")]);
    }
}
