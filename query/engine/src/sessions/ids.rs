//! The IDs of statements and sessions on a coordinator. They contain its node ID, so they are unique in the cluster and short to type.
//!
//! | ID | Digits | Example |
//! |---|---|---|
//! | Statement | Counter, node, number of digits of the node | 42122: the 42nd of node 12 |
//! | Session | Counter, node in two digits, 0 | 42010: the 42nd of node 1 |
//! | Session, from node 100 | Counter, node in four digits, 9 | 4201019: the 42nd of node 101 |

/// Session IDs have 32 bits in the MySQL protocol, so they can repeat after this many.
pub(super) const SHORTEST_CYCLE: u64 = 42_000;

pub(super) fn statement(node: u64, count: u64) -> u64 {
    let digits = node.checked_ilog10().unwrap_or(0) + 1;
    count.wrapping_mul(10u64.wrapping_pow(digits + 1)).wrapping_add(node.wrapping_mul(10) + u64::from(digits))
}

pub(super) fn session(node: u64, count: u64) -> u32 {
    let id =
        if node < 100 { count % 4_000_000 * 1000 + node * 10 } else { count % SHORTEST_CYCLE * 100_000 + node % 10_000 * 10 + 9 };
    id as u32
}

/// Whether a coordinator can have given this ID to a statement.
#[must_use]
pub fn is_statement_of(node: u64, id: u64) -> bool {
    !id.is_multiple_of(10) && id / 10 % 10u64.pow((id % 10) as u32) == node
}

/// Whether a coordinator can have given this ID to a session.
#[must_use]
pub fn is_session_of(node: u64, id: u64) -> bool {
    id % (if node < 100 { 1000 } else { 100_000 }) == u64::from(session(node, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_belongs_to_one_coordinator() {
        assert_eq!((statement(12, 42), session(1, 42), session(101, 42)), (42122, 42010, 4_201_019));
        let nodes = [1, 2, 9, 10, 11, 21, 100, 101, 211, 1000];
        for (node, count) in nodes.into_iter().flat_map(|node| (1..300).chain([3_999_999]).map(move |count| (node, count))) {
            for id in [statement(node, count), session(node, count).into()] {
                let owners = nodes.into_iter().filter(|node| is_statement_of(*node, id) || is_session_of(*node, id));
                assert_eq!(Vec::from_iter(owners), [node], "{id}");
            }
        }
    }
}
