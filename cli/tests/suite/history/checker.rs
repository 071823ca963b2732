//! Finds isolation anomalies in a history of appends to lists, after Kingsbury and Alvaro's Elle.
//!
//! Elements are unique within a list, so its longest read gives the order of its writes. That order gives the dependencies between
//! transactions. The anomalies have Adya's names.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::graph::{Dependency, Edge, find_cycle};

pub type Key = u64;
pub type Element = u64;

#[derive(Clone, Debug)]
pub enum Operation {
    Append(Key, Element),
    Read(Key, Vec<Element>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    Aborted,
    /// It may commit at any later time.
    Unknown,
}

#[derive(Clone, Debug)]
pub struct Transaction {
    pub operations: Vec<Operation>,
    pub outcome: Outcome,
    /// Readings of one clock, before its first request and after its last reply.
    pub began: u64,
    pub ended: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Model {
    ReadCommitted,
    SnapshotIsolation,
    Serializable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// A list has an element twice, or one that no transaction appended.
    Garbage,
    /// Neither of two reads is a prefix of the other.
    IncompatibleOrder,
    /// A read does not end with the appends of its own transaction.
    Internal,
    /// A read misses an append that was acknowledged before its transaction began.
    StaleRead,
    /// Two transactions read the same version of a list, and both append to it.
    LostUpdate,
    /// A cycle of writes.
    G0,
    /// A read of an aborted write.
    G1a,
    /// A read of an intermediate write.
    G1b,
    /// A cycle of writes and reads.
    G1c,
    /// A cycle with one anti-dependency, such as read skew.
    GSingle,
    /// A cycle with several, such as write skew. Snapshot isolation allows it if two of them are adjacent.
    G2,
    /// A cycle that includes the order of transactions in real time.
    RealTime,
}

/// An example of each anomaly.
pub type Findings = BTreeMap<Anomaly, String>;

/// The anomalies that `model` forbids. Of several cycles, it reports one.
pub fn check(history: &[Transaction], model: Model) -> Findings {
    let mut checker = Checker { history, model, edges: vec![], findings: Findings::new() };
    for (key, list) in checker.lists() {
        let order = checker.check_order(key, &list);
        checker.check_reads(key, &list, order);
    }
    if !checker.check_cycles() {
        checker.add_real_time();
        checker.check_cycles();
    }
    checker.findings
}

/// The operations on one key. Transactions are positions in the history.
#[derive(Default)]
struct List<'h> {
    writers: HashMap<Element, usize>,
    appends: BTreeMap<usize, Vec<Element>>,
    /// Those of committed transactions, without their own appends.
    reads: Vec<(usize, &'h [Element])>,
}

struct Checker<'h> {
    history: &'h [Transaction],
    model: Model,
    edges: Vec<Edge>,
    findings: Findings,
}

impl<'h> Checker<'h> {
    fn report(&mut self, anomaly: Anomaly, key: Key, transactions: &[usize]) {
        let lines = transactions.iter().map(|at| format!("{:?}", self.history[*at]));
        self.findings.entry(anomaly).or_insert_with(|| format!("key {key}\n{}", Vec::from_iter(lines).join("\n")));
    }

    fn depend(&mut self, from: usize, dependency: Dependency, to: usize) {
        self.edges.extend((from != to).then_some(Edge { from, dependency, to }));
    }

    fn lists(&mut self) -> BTreeMap<Key, List<'h>> {
        let mut lists: BTreeMap<Key, List<'h>> = BTreeMap::new();
        for (at, transaction) in self.history.iter().enumerate() {
            for operation in &transaction.operations {
                let (Operation::Append(key, _) | Operation::Read(key, _)) = operation;
                let list = lists.entry(*key).or_default();
                match operation {
                    Operation::Append(_, element) => {
                        list.writers.insert(*element, at);
                        list.appends.entry(at).or_default().push(*element);
                    }
                    Operation::Read(..) if transaction.outcome != Outcome::Committed => {}
                    Operation::Read(_, seen) => match seen.strip_suffix(list.appends.get(&at).map_or(&[][..], Vec::as_slice)) {
                        Some(external) => list.reads.push((at, external)),
                        None => self.report(Anomaly::Internal, *key, &[at]),
                    },
                }
            }
        }
        lists
    }

    /// Returns the longest read.
    fn check_order(&mut self, key: Key, list: &List<'h>) -> &'h [Element] {
        let Some(&(reader, order)) = list.reads.iter().max_by_key(|(_, seen)| seen.len()) else { return &[] };
        if let Some((other, _)) = list.reads.iter().find(|(_, seen)| !order.starts_with(seen)) {
            self.report(Anomaly::IncompatibleOrder, key, &[reader, *other]);
        }
        let (mut distinct, mut previous) = (HashSet::new(), None);
        for element in order {
            let Some(&writer) = list.writers.get(element).filter(|_| distinct.insert(element)) else {
                self.report(Anomaly::Garbage, key, &[reader]);
                continue;
            };
            if self.history[writer].outcome == Outcome::Aborted {
                self.report(Anomaly::G1a, key, &[writer, reader]);
            }
            if let Some(previous) = previous.replace(writer) {
                self.depend(previous, Dependency::WriteWrite, writer);
            }
        }
        order
    }

    fn check_reads(&mut self, key: Key, list: &List<'h>, order: &[Element]) {
        let (history, mut updaters) = (self.history, HashMap::new());
        let writer_of = |element: Option<&Element>| list.writers.get(element?).copied();
        for &(reader, seen) in &list.reads {
            if let Some(writer) = writer_of(seen.last()) {
                self.depend(writer, Dependency::WriteRead, reader);
                if list.appends[&writer].last() != seen.last() {
                    self.report(Anomaly::G1b, key, &[writer, reader]);
                }
            }
            let is_acknowledged = |by: &Transaction| by.outcome == Outcome::Committed && by.ended < history[reader].began;
            let mut earlier = list.appends.iter().filter(|(writer, _)| is_acknowledged(&history[**writer]));
            if let Some((writer, _)) = earlier.find(|(_, elements)| elements.iter().any(|element| !seen.contains(element))) {
                self.report(Anomaly::StaleRead, key, &[*writer, reader]);
            }
            if self.model == Model::ReadCommitted {
                continue;
            }
            if let Some(writer) = writer_of(order.get(seen.len())) {
                self.depend(reader, Dependency::ReadWrite, writer);
            }
            if list.appends.contains_key(&reader)
                && let Some(other) = updaters.insert(seen, reader).filter(|other| *other != reader)
            {
                self.report(Anomaly::LostUpdate, key, &[other, reader]);
            }
        }
    }

    /// Omits the edges that follow by transitivity.
    fn add_real_time(&mut self) {
        let mut committed = Vec::from_iter(self.history.iter().enumerate().filter(|(_, one)| one.outcome == Outcome::Committed));
        committed.sort_by_key(|(_, transaction)| transaction.ended);
        for (to, later) in self.history.iter().enumerate() {
            let mut latest_begin = 0;
            for (from, earlier) in committed[..committed.partition_point(|(_, one)| one.ended < later.began)].iter().rev() {
                if earlier.ended < latest_begin {
                    break;
                }
                latest_begin = earlier.began.max(latest_begin);
                self.depend(*from, Dependency::RealTime, to);
            }
        }
    }

    /// Returns whether there is a forbidden cycle.
    fn check_cycles(&mut self) -> bool {
        let Some(cycle) = find_cycle(self.history.len(), &self.edges, self.model == Model::Serializable) else { return false };
        let count = |dependency| cycle.iter().filter(|edge| edge.dependency == dependency).count();
        let anomaly = match [Dependency::RealTime, Dependency::ReadWrite, Dependency::WriteRead].map(count) {
            [0, 0, 0] => Anomaly::G0,
            [0, 0, _] => Anomaly::G1c,
            [0, 1, _] => Anomaly::GSingle,
            [0, _, _] => Anomaly::G2,
            _ => Anomaly::RealTime,
        };
        let lines = cycle.iter().map(|edge| format!("{:?}\n  {:?}", self.history[edge.from], edge.dependency));
        self.findings.insert(anomaly, Vec::from_iter(lines).join("\n"));
        true
    }
}
