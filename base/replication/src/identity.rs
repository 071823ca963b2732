//! Node identities and feature levels, and the checks that nodes make when they connect.

use std::fmt;

/// A set of catalog commands, messages and stored forms. A cluster uses a level only after all of its nodes support it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u16);

impl FeatureLevel {
    /// Releases up to protocol 1.8.
    pub const BASE: FeatureLevel = FeatureLevel(0);
    /// Protocol 1.9, which introduced node identities.
    pub const V1: FeatureLevel = FeatureLevel(1);
    /// Stored definitions may call session functions.
    /// Leaves keep read views, record the keys that transactions read, and wait for locks without a thread.
    #[doc(hidden)]
    pub const V2: FeatureLevel = FeatureLevel(2);
    /// The highest level of this build.
    pub const SUPPORTED: FeatureLevel = FeatureLevel::V2;
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The owner of a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The cluster's random ID; 0 below [`FeatureLevel::V1`].
    pub cluster: u64,
    /// The node's ID in the catalog; 0 if none was assigned.
    pub node: u64,
}

impl Identity {
    /// Whether a leaf with this identity may act as `expected`. A leaf gets its node ID before the cluster has an ID, and node IDs are
    /// binding only from then on.
    #[must_use]
    pub fn may_act_as(self, expected: Identity) -> bool {
        self == expected || self.cluster == 0 && (expected.cluster == 0 || self.node == expected.node)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Identity { node: 0, .. } => f.write_str("a node without an ID"),
            Identity { cluster: 0, node } => write!(f, "node {node}"),
            Identity { cluster, node } => write!(f, "node {node} of cluster {cluster:016x}"),
        }
    }
}

/// How a node introduces itself in a handshake. Older releases send nothing, which reads as the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its identity.
    pub identity: Identity,
    /// The level of its cluster, as far as it knows.
    pub level: FeatureLevel,
    /// The highest level of its build.
    pub supported: FeatureLevel,
}

impl NodeInfo {
    /// A process of this build that belongs to no cluster.
    pub const ANONYMOUS: NodeInfo = NodeInfo::new(Identity { cluster: 0, node: 0 }, FeatureLevel::BASE);

    /// A node of this build.
    #[must_use]
    pub const fn new(identity: Identity, level: FeatureLevel) -> NodeInfo {
        NodeInfo { identity, level, supported: FeatureLevel::SUPPORTED }
    }

    /// Checks the other side of any connection.
    ///
    /// # Errors
    /// If it is too old or belongs to another cluster.
    pub fn check(&self, other: &NodeInfo) -> Result<(), Mismatch> {
        if other.supported < self.level {
            return Err(Mismatch::TooOld { supported: other.supported, level: self.level });
        }
        let (expected, found) = (self.identity.cluster, other.identity.cluster);
        if expected != 0 && found != 0 && expected != found { Err(Mismatch::Cluster { expected, found }) } else { Ok(()) }
    }

    /// Checks the leaf that answered at the address of `node`, or at an unknown address.
    ///
    /// # Errors
    /// As [`NodeInfo::check`], or if it is another node.
    pub fn check_leaf(&self, node: Option<u64>, other: &NodeInfo) -> Result<(), Mismatch> {
        self.check(other)?;
        match node.map(|node| Identity { node, ..self.identity }) {
            Some(expected) if !other.identity.may_act_as(expected) => Err(Mismatch::Node { expected, found: other.identity }),
            _ => Ok(()),
        }
    }

    /// The same for a coordinator. One without an ID or with a later ID passes: it may be a replacement that the caller can only learn
    /// of through an election. Raft messages name their recipient, so it cannot vote in place of `node`.
    ///
    /// # Errors
    /// As [`NodeInfo::check`], or if it is another node.
    pub fn check_coordinator(&self, node: Option<u64>, other: &NodeInfo) -> Result<(), Mismatch> {
        self.check(other)?;
        match node.filter(|node| (1..*node).contains(&other.identity.node)) {
            Some(node) => Err(Mismatch::Node { expected: Identity { node, ..self.identity }, found: other.identity }),
            None => Ok(()),
        }
    }
}

/// Why a node is refused. It prints as a predicate about that node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// Its build does not support the cluster's level.
    TooOld {
        /// The highest level of its build.
        supported: FeatureLevel,
        /// The cluster's level.
        level: FeatureLevel,
    },
    /// It belongs to another cluster.
    Cluster {
        /// The ID of this cluster.
        expected: u64,
        /// The ID of the other one.
        found: u64,
    },
    /// It is not the node that the catalog has at its address.
    Node {
        /// The node in the catalog.
        expected: Identity,
        /// The node that answered.
        found: Identity,
    },
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mismatch::TooOld { supported, level } => {
                write!(f, "supports feature level {supported} but the cluster is at level {level}: upgrade it")
            }
            Mismatch::Cluster { expected, found } => {
                write!(f, "belongs to another cluster ({found:016x} instead of {expected:016x})")
            }
            Mismatch::Node { expected, found } => write!(f, "is {found} instead of {expected}"),
        }
    }
}

/// What the leader tells a leaf about itself and the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// The leaf that the orders are meant for. Any other leaf refuses them.
    pub recipient: Identity,
    /// A leaf with this identity becomes `recipient`.
    pub replaces: Option<Identity>,
    /// The cluster's level.
    pub level: FeatureLevel,
    /// The ID and the address of each leaf.
    pub leaves: Vec<(u64, String)>,
    /// The addresses of the coordinators.
    pub coordinators: Vec<String>,
}

impl Roster {
    /// Whether a leaf with this identity accepts the orders. Its identity is `recipient` afterwards.
    #[must_use]
    pub fn is_for(&self, identity: Identity) -> bool {
        identity.may_act_as(self.recipient) || self.replaces == Some(identity)
    }
}
