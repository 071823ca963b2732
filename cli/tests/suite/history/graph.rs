//! Cycles in the dependency graph of a history.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dependency {
    WriteWrite,
    WriteRead,
    /// An anti-dependency: the second transaction replaced the version that the first one read.
    ReadWrite,
    /// The first transaction ended before the second one began.
    RealTime,
}

#[derive(Clone, Copy, Debug)]
pub struct Edge {
    pub from: usize,
    pub dependency: Dependency,
    pub to: usize,
}

/// Finds a cycle. Without `includes_adjacent`, it ignores those with two anti-dependencies in a row.
pub fn find_cycle(transactions: usize, edges: &[Edge], includes_adjacent: bool) -> Option<Vec<Edge>> {
    // Each transaction has a second vertex, which only anti-dependencies enter and only other edges leave.
    let mut successors = vec![vec![]; 2 * transactions];
    for edge in edges {
        if edge.dependency == Dependency::ReadWrite && !includes_adjacent {
            successors[edge.from].push((transactions + edge.to, *edge));
        } else {
            successors[edge.from].push((edge.to, *edge));
            successors[transactions + edge.from].push((edge.to, *edge));
        }
    }
    // A depth-first search that consumes the edges.
    let mut depths: Vec<Option<usize>> = vec![None; successors.len()];
    let mut path: Vec<(usize, Edge)> = vec![];
    for mut vertex in 0..transactions {
        loop {
            if let Some((next, edge)) = successors[vertex].pop() {
                depths[vertex] = Some(path.len());
                path.push((vertex, edge));
                if let Some(depth) = depths[next] {
                    return Some(path[depth..].iter().map(|(_, edge)| *edge).collect());
                }
                vertex = next;
            } else {
                depths[vertex] = None;
                let Some((parent, _)) = path.pop() else { break };
                vertex = parent;
            }
        }
    }
    None
}
