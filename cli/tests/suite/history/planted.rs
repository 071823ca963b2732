//! The checker finds planted anomalies, under exactly the models that forbid them.

use super::checker::Anomaly::{self, *};
use super::checker::Model::{self, *};
use super::checker::{Operation, Outcome, Transaction, check};

/// A history, the weakest model that forbids it, and its anomalies.
///
/// `x+1` appends to the list x, and `x=12` reads the elements 1 and 2. `|` separates concurrent transactions, and `;` successive ones.
const CASES: &[(&str, Model, &[Anomaly])] = &[
    ("x+1 x=1 y+1 | x= y=; x=1 x+2 x+3 x=123 | y+2 aborted; x=123 y=1", ReadCommitted, &[]),
    ("x+1 unknown | y+1 unknown; x= y=; x=1 y=", ReadCommitted, &[]),
    ("x=1", ReadCommitted, &[Garbage]),
    ("x+1; x=11", ReadCommitted, &[Garbage]),
    ("x+1 | x+2 | x=1 | x=2", ReadCommitted, &[IncompatibleOrder]),
    ("x+1 x=", ReadCommitted, &[Internal]),
    ("x+1; x+2; x=2", ReadCommitted, &[StaleRead]),
    ("x+1 y+1 | x+2 y+2; x=12 y=21", ReadCommitted, &[G0]),
    ("x+1 aborted | x=1", ReadCommitted, &[G1a]),
    ("x+1 x+2 | x=1", ReadCommitted, &[G1b]),
    ("x+1 y=1 | y+1 x=1", ReadCommitted, &[G1c]),
    ("x+1; y+1 | z+1; x+2; x=21", ReadCommitted, &[RealTime]),
    ("x= x+1 | x= x+2; x=12", SnapshotIsolation, &[LostUpdate, GSingle]),
    // Read skew, and a non-repeatable read.
    ("x+1 y+1 | x= y=1; x=1", SnapshotIsolation, &[GSingle]),
    ("x+1 | x= x=1", SnapshotIsolation, &[GSingle]),
    // A long fork.
    ("x+1 | y+1 | x=1 y= | x= y=1", SnapshotIsolation, &[G2]),
    // A read goes back in time.
    ("x+1 unknown; x=1; x=", SnapshotIsolation, &[RealTime]),
    // Write skew, and the read-only anomaly.
    ("x= y+1 | y= x+1; x=1 y=1", Serializable, &[G2]),
    ("x= y= x+1 | y+1 | x= y=1; x=1", Serializable, &[G2]),
];

fn parse(text: &str, phase: u64) -> Transaction {
    let (mut operations, mut outcome) = (vec![], Outcome::Committed);
    let element = |digit: &u8| u64::from(digit - b'0');
    for word in text.split_whitespace() {
        match word.as_bytes() {
            b"aborted" => outcome = Outcome::Aborted,
            b"unknown" => outcome = Outcome::Unknown,
            [key, b'+', digit] => operations.push(Operation::Append((*key).into(), element(digit))),
            [key, b'=', digits @ ..] => operations.push(Operation::Read((*key).into(), digits.iter().map(element).collect())),
            _ => panic!("invalid operation {word}"),
        }
    }
    Transaction { operations, outcome, began: 2 * phase, ended: 2 * phase + 1 }
}

#[test]
fn planted_anomalies_are_found() {
    for &(text, weakest, anomalies) in CASES {
        let phases = text.split(';').zip(0..);
        let history = Vec::from_iter(phases.flat_map(|(all, phase)| all.split('|').map(move |one| parse(one, phase))));
        for model in [ReadCommitted, SnapshotIsolation, Serializable] {
            let found = Vec::from_iter(check(&history, model).into_keys());
            assert_eq!(found, if model >= weakest { anomalies } else { &[] }, "{text} under {model:?}");
        }
    }
}
