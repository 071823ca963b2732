//! Which database's leaves run each fragment of a query over several databases.

use std::collections::HashMap;

use stoa_exec::{Destination, Error, Result};
use stoa_plan::names::Reads;
use stoa_plan::{Query, SubplanKind};

/// The database whose leaves have the rows that were sent under each number; `None` is the session's.
#[derive(Default)]
pub(super) struct Locations(HashMap<u32, Option<String>>);

impl Locations {
    /// The database of a fragment's tables, else that of the rows it receives, else `default`. Records that its output is there too.
    pub fn locate(&mut self, query: &Query, destination: &Destination, default: Option<&str>) -> Result<Option<String>> {
        let received = query.subplans.iter().find_map(|subplan| match subplan.kind {
            SubplanKind::Received(number) => self.0.get(&number),
            _ => None,
        });
        let database = match Reads::of(&query.root) {
            Reads::One(name) => name,
            Reads::Nothing => received.map_or(default, Option::as_deref),
            Reads::Several => return Err(Error::Internal("a fragment reads tables of several databases".into())),
        };
        let database = database.map(str::to_owned);
        let numbers = match *destination {
            Destination::Caller | Destination::Client | Destination::Write { .. } => [None, None],
            Destination::Leaves(number) | Destination::Stay(number) => [Some(number), None],
            Destination::Shuffle { number, .. } | Destination::Addressed { number, .. } => [Some(number), None],
            Destination::SkewedShuffle { number, kept_keys, .. } => [Some(number), kept_keys],
        };
        self.0.extend(numbers.into_iter().flatten().map(|number| (number, database.clone())));
        Ok(database)
    }
}

#[cfg(test)]
mod tests {
    use stoa_plan::{Plan, Subplan};

    use super::*;

    #[test]
    fn a_fragment_runs_where_its_input_was_sent() {
        let reading = |number| Query {
            subplans: vec![Subplan { kind: SubplanKind::Received(number), plan: Plan::empty() }],
            root: Plan::empty(),
            output: vec![],
        };
        for destination in [
            Destination::Leaves(1),
            Destination::Stay(1),
            Destination::Shuffle { number: 1, keys: vec![] },
            Destination::Addressed { number: 1, leaf: 0, extends: 2 },
            Destination::SkewedShuffle { number: 1, keys: vec![], nulls: true, kept_keys: None },
            Destination::SkewedShuffle { number: 2, keys: vec![], nulls: false, kept_keys: Some(1) },
        ] {
            let mut locations = Locations::default();
            locations.locate(&reading(0), &destination, Some("other")).unwrap();
            let found = [0, 1].map(|number| locations.locate(&reading(number), &Destination::Caller, None).unwrap());
            assert_eq!(found, [None, Some("other".to_owned())], "{destination:?}");
        }
    }
}
