//! The cluster's feature level, which gates everything that an older node could not read. It never goes down.

use serde::{Deserialize, Serialize};
use stoa_replication::FeatureLevel;
use stoa_schema::names::TableName;

use crate::placement::THIRD_GROUP;
use crate::{Catalog, CatalogError, Command, NodeId};

/// The stored form of a [`FeatureLevel`].
#[derive(Serialize, Deserialize)]
#[serde(remote = "FeatureLevel")]
pub(crate) struct StoredLevel(pub u16);

impl Command {
    /// The level that the cluster must have before this command is written to the Raft log.
    #[must_use]
    pub fn level(&self) -> FeatureLevel {
        match self {
            Command::Batch(commands) => commands.iter().map(Command::level).max().unwrap_or_default(),
            Command::CreateTable { definition, .. } | Command::AlterTable { definition, .. }
                if definition.table().needs_version_5() =>
            {
                FeatureLevel::V2
            }
            Command::CreateView { name, .. } if TableName::decode(name).needs_version_5() => FeatureLevel::V2,
            Command::SetTtlClock(_)
            | Command::SetCollation { .. }
            | Command::SetRedundancy { .. }
            | Command::AddLeaf { group: Some(THIRD_GROUP), .. }
            | Command::Join { group: Some(THIRD_GROUP), .. }
            | Command::MoveLeaf { .. }
            | Command::Split { .. }
            | Command::ResourcePool(_)
            | Command::RenameDatabase { .. } => FeatureLevel::V1,
            Command::CreateTable { definition, .. }
                if !definition.table().indexes().is_empty() || definition.table().has_unique_prefix() =>
            {
                FeatureLevel::V1
            }
            Command::CreateTable { definition, .. }
            | Command::AlterTable { definition, .. }
            | Command::RenameTable { definition, .. }
                if definition.table().uses_native_types()
                    || definition.table().pipeline().is_some()
                    || !definition.table().materialized_views().is_empty() =>
            {
                FeatureLevel::V1
            }
            _ => FeatureLevel::BASE,
        }
    }
}

impl Catalog {
    /// Checks that a feature may be used.
    ///
    /// # Errors
    /// If the cluster is below `level`.
    pub fn require(&self, level: FeatureLevel, feature: &str) -> Result<(), CatalogError> {
        if self.feature_level >= level {
            return Ok(());
        }
        let what = format!("{feature} requires feature level {level}, but the cluster is at level {}", self.feature_level);
        Err(CatalogError::Refused(format!("{what}: upgrade and start all nodes (see SHOW CLUSTER NODES)")))
    }

    /// The higher level that all nodes support, if there is one. `supported` is `None` for a node that does not answer.
    #[must_use]
    pub fn next_level(&self, supported: impl Fn(NodeId) -> Option<FeatureLevel>) -> Option<FeatureLevel> {
        let levels = self.leaves.keys().chain(self.coordinators.keys()).map(|id| supported(*id).unwrap_or_default());
        levels.min().filter(|level| *level > self.feature_level)
    }

    pub(crate) fn raise_level(&mut self, level: FeatureLevel, cluster_id: u64, last_node: u64) -> Result<(), CatalogError> {
        if last_node != self.last_node {
            return Err(CatalogError::Stale("a node was added while the feature level was being raised".to_owned()));
        }
        self.feature_level = self.feature_level.max(level);
        if self.cluster_id == 0 {
            self.cluster_id = cluster_id;
        }
        Ok(())
    }
}
