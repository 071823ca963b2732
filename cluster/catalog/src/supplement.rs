//! The cluster's metadata that the released [`Catalog`] has no field for, and the entries of the Raft log that change either.
//!
//! The two form one state: every change of the supplement raises [`Catalog::version`], and they are stored, copied and read together.
//! In JSON the supplement is one more field of the catalog or its delta, which older releases ignore. It stays empty below
//! [`FeatureLevel::V2`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::value::EnumAccessDeserializer;
use serde::de::{DeserializeSeed, EnumAccess, IntoDeserializer, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::accounts::{AccountChange, AccountDetails, ObjectChange};
use crate::archives::{self, ArchiveChange, Archives};
use crate::users::key;
use crate::{Applied, Catalog, CatalogDelta, Command, FeatureLevel};

/// Metadata beside the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Supplement {
    /// The values of SET GLOBAL and SET PERSIST by name, which the catalog does not interpret.
    pub settings: BTreeMap<String, String>,
    /// The roles, and what [`crate::User`] has no field for.
    pub accounts: AccountDetails,
    /// The continuous archives.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub archives: Archives,
    /// The timeline that a database was last archived in or restored from, by SQL name in lower case.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub last_timelines: BTreeMap<String, String>,
}

/// A change of the [`Supplement`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SupplementChange {
    /// Sets global settings; `None` removes one.
    Settings(BTreeMap<String, Option<String>>),
    /// Changes accounts, also in the catalog.
    Accounts(Vec<AccountChange>),
    /// Follows [`Command::Recover`] with the supplement of the recovered catalog.
    Recover(Box<Supplement>),
    /// Changes the archives.
    Archive(ArchiveChange),
    /// Sets one of [`Supplement::last_timelines`].
    LastTimeline(String, String),
}

impl Supplement {
    /// May leave both half changed if it fails.
    fn change(&mut self, catalog: &mut Catalog, change: &SupplementChange) -> Applied {
        match change {
            SupplementChange::Settings(values) => {
                for (name, value) in values {
                    match value {
                        Some(value) => self.settings.insert(name.clone(), value.clone()),
                        None => self.settings.remove(name),
                    };
                }
            }
            SupplementChange::Accounts(changes) => catalog.change_accounts(&mut self.accounts, changes)?,
            SupplementChange::Archive(change) => archives::change(&mut self.archives, catalog, change)?,
            SupplementChange::LastTimeline(database, timeline) => {
                self.last_timelines.retain(|name, _| catalog.resolve(name).is_ok());
                self.last_timelines.insert(database.clone(), timeline.clone());
            }
            SupplementChange::Recover(recovered) => {
                self.last_timelines.extend(recovered.last_timelines.clone());
                archives::recover(&mut self.archives, catalog, &recovered.archives);
                self.settings.extend(recovered.settings.clone());
                self.accounts.extend(recovered.accounts.clone());
                // A user that only the new coordinator knows takes precedence over a role of its name.
                self.accounts.retain(|name, details| details.role.is_none() || !catalog.users.contains_key(name));
            }
        }
        Ok(())
    }

    /// Follows or refuses a command other than a batch, before the catalog applies it. Undone if the catalog refuses it.
    fn follow(&mut self, before: &Catalog, command: &Command) -> Applied {
        if let Command::DropUser(name) = command {
            self.accounts.remove(&key(name));
        }
        if !self.accounts.is_empty() {
            ObjectChange::of_command(before, command).iter().for_each(|change| change.apply_to(&mut self.accounts));
        }
        Ok(())
    }

    /// Reads the supplement of a snapshot, or of a leaf's copy with all of its deltas.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn decode_copy(bytes: &[u8]) -> serde_json::Result<Supplement> {
        Supplement::last_in(bytes).map(Option::unwrap_or_default)
    }

    /// The last supplement in a part of a copy. A delta has one only if it has changed.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn last_in(bytes: &[u8]) -> serde_json::Result<Option<Supplement>> {
        /// Read in a pass of its own, because `flatten` cannot read the catalog's integer keys.
        #[derive(Deserialize)]
        struct Extension {
            supplement: Option<Supplement>,
        }
        let mut values = serde_json::Deserializer::from_slice(bytes).into_iter::<Extension>();
        values.try_fold(None, |last, value| Ok(value?.supplement.or(last)))
    }
}

/// The catalog and the supplement of the same version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The catalog.
    pub catalog: Arc<Catalog>,
    /// Its supplement.
    pub supplement: Arc<Supplement>,
}

#[derive(Serialize)]
struct Supplemented<'a, T> {
    #[serde(flatten)]
    base: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    supplement: Option<&'a Supplement>,
}

impl Metadata {
    /// Whether a proposal needs [`Proposal::at`].
    #[must_use]
    pub fn needs_time(&self, proposal: &Proposal) -> bool {
        let trial = || apply(&mut Catalog::clone(&self.catalog), &mut Supplement::clone(&self.supplement), proposal);
        !self.supplement.archives.is_empty() && trial().is_err_and(|error| error.to_string().contains(archives::UNTIMED))
    }

    /// Encodes a leaf's copy, or the delta that follows a copy of `old`.
    ///
    /// # Errors
    /// If a definition cannot be encoded.
    pub fn encode_copy(&self, old: Option<&Metadata>) -> serde_json::Result<Vec<u8>> {
        let unchanged = old.map_or_else(Arc::default, |old| old.supplement.clone());
        let supplement = (self.supplement != unchanged).then_some(&*self.supplement);
        match old {
            None => serde_json::to_vec(&Supplemented { base: &*self.catalog, supplement }),
            Some(old) => {
                serde_json::to_vec(&Supplemented { base: &CatalogDelta::between(&old.catalog, &self.catalog), supplement })
            }
        }
    }

    /// Reads the copy of a leaf, with all of its deltas.
    ///
    /// # Errors
    /// If it is empty or malformed.
    pub fn decode_copy(bytes: &[u8]) -> serde_json::Result<Metadata> {
        Ok(Metadata { catalog: Arc::new(Catalog::decode_copy(bytes)?), supplement: Arc::new(Supplement::decode_copy(bytes)?) })
    }
}

/// An entry of the Raft log: the successor of [`Command`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proposal {
    /// Encoded as the command alone.
    Command(Command),
    /// A change of the supplement.
    Supplement(SupplementChange),
    /// Several in order, all or none.
    Batch(Vec<Proposal>),
}

impl Proposal {
    /// The level that the cluster must have before this is written to the Raft log.
    #[must_use]
    pub fn level(&self) -> FeatureLevel {
        match self {
            Proposal::Command(command) => command.level(),
            // The level comes with the recovered catalog.
            Proposal::Batch(parts) if matches!(parts.first(), Some(Proposal::Command(Command::Recover(_)))) => FeatureLevel::BASE,
            Proposal::Supplement(_) | Proposal::Batch(_) => FeatureLevel::V2,
        }
    }

    /// The same at a logical time and an instant, which changes of archived databases need.
    #[must_use]
    pub fn at(self, time: archives::Instant) -> Proposal {
        Proposal::Batch(vec![self, Proposal::Supplement(SupplementChange::Archive(ArchiveChange::Time(time)))])
    }

    fn time(&self) -> Option<archives::Instant> {
        match self {
            Proposal::Supplement(SupplementChange::Archive(ArchiveChange::Time(time))) => Some(*time),
            Proposal::Batch(parts) => parts.last()?.time(),
            _ => None,
        }
    }

    /// The commands in it.
    pub(crate) fn commands(&self) -> Vec<&Command> {
        match self {
            Proposal::Command(command) => vec![command],
            Proposal::Supplement(_) => vec![],
            Proposal::Batch(parts) => parts.iter().flat_map(Proposal::commands).collect(),
        }
    }
}

/// Changes the catalog and its supplement.
///
/// # Errors
/// Why they cannot be changed so; neither has changed then.
pub fn apply(catalog: &mut Catalog, supplement: &mut Supplement, proposal: &Proposal) -> Applied {
    let mut next = supplement.clone();
    match proposal {
        _ if !next.archives.is_empty() => {
            let mut after = catalog.clone();
            apply_parts(&mut after, &mut next, proposal)?;
            archives::follow(&mut next.archives, (catalog, &after), proposal.time())?;
            *catalog = after;
        }
        // The catalog applies a single command atomically, without a copy.
        Proposal::Command(command) if !matches!(command, Command::Batch(_)) => apply_command(catalog, &mut next, command)?,
        _ => catalog.atomically(|catalog| apply_parts(catalog, &mut next, proposal))?,
    }
    *supplement = next;
    Ok(())
}

fn apply_parts(catalog: &mut Catalog, supplement: &mut Supplement, proposal: &Proposal) -> Applied {
    match proposal {
        Proposal::Command(command) => return apply_command(catalog, supplement, command),
        Proposal::Supplement(change) => supplement.change(catalog, change)?,
        Proposal::Batch(parts) => parts.iter().try_for_each(|part| apply_parts(catalog, supplement, part))?,
    }
    catalog.version += 1;
    Ok(())
}

/// Counts versions as [`Catalog::apply`] does, which older coordinators use for the same entry.
fn apply_command(catalog: &mut Catalog, supplement: &mut Supplement, command: &Command) -> Applied {
    let Command::Batch(commands) = command else {
        supplement.follow(catalog, command)?;
        return catalog.apply(command);
    };
    commands.iter().try_for_each(|command| apply_command(catalog, supplement, command))?;
    catalog.version += 1;
    Ok(())
}

/// The names of the further variants in JSON, which [`Command`] does not use.
const SUPPLEMENT: &str = "Supplement";
const PROPOSALS: &str = "Proposals";

impl Serialize for Proposal {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Proposal::Command(command) => command.serialize(to),
            Proposal::Supplement(change) => to.serialize_newtype_variant("Proposal", 1, SUPPLEMENT, change),
            Proposal::Batch(parts) => to.serialize_newtype_variant("Proposal", 2, PROPOSALS, parts),
        }
    }
}

/// Not derived, because `untagged` buffers its input and then cannot read the catalog's integer keys.
impl<'de> Deserialize<'de> for Proposal {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Proposal, D::Error> {
        from.deserialize_enum("Proposal", &[], ProposalVisitor)
    }
}

struct ProposalVisitor;

impl<'de> Visitor<'de> for ProposalVisitor {
    type Value = Proposal;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a catalog command")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Proposal, A::Error> {
        let (name, content) = data.variant::<String>()?;
        match name.as_str() {
            SUPPLEMENT => content.newtype_variant().map(Proposal::Supplement),
            PROPOSALS => content.newtype_variant().map(Proposal::Batch),
            _ => Command::deserialize(EnumAccessDeserializer::new(NamedVariant { name, content })).map(Proposal::Command),
        }
    }
}

/// A variant whose name has been read.
struct NamedVariant<V> {
    name: String,
    content: V,
}

impl<'de, V: VariantAccess<'de>> EnumAccess<'de> for NamedVariant<V> {
    type Error = V::Error;
    type Variant = V;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, V), V::Error> {
        let name = IntoDeserializer::<V::Error>::into_deserializer(self.name);
        Ok((seed.deserialize(name)?, self.content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add_leaf(address: &str) -> Command {
        Command::AddLeaf { address: address.into(), group: None }
    }

    fn set(value: Option<&str>) -> Proposal {
        Proposal::Supplement(SupplementChange::Settings([("a".to_owned(), value.map(str::to_owned))].into()))
    }

    fn after(old: &Metadata, proposal: &Proposal) -> Metadata {
        let mut new = old.clone();
        apply(Arc::make_mut(&mut new.catalog), Arc::make_mut(&mut new.supplement), proposal).unwrap();
        new
    }

    #[test]
    fn a_command_keeps_its_json_and_its_versions() {
        let (batch, mut catalog) = (Command::Batch(vec![add_leaf("a:1"), add_leaf("b:1")]), Catalog::default());
        catalog.apply(&batch).unwrap();
        assert_eq!(*after(&Metadata::default(), &Proposal::Command(batch.clone())).catalog, catalog);
        for command in [batch, add_leaf("a:1"), Command::Recover(Box::new(catalog))] {
            let (json, plain) = (serde_json::to_string(&command).unwrap(), Proposal::Command(command));
            assert_eq!(serde_json::to_string(&plain).unwrap(), json);
            let mixed = Proposal::Batch(vec![plain, set(None)]);
            assert_eq!(serde_json::from_slice::<Proposal>(&serde_json::to_vec(&mixed).unwrap()).unwrap(), mixed);
        }
    }

    #[test]
    fn a_refused_batch_changes_neither() {
        let (mut catalog, mut supplement, add) = (Catalog::default(), Supplement::default(), Proposal::Command(add_leaf("a:1")));
        assert!(apply(&mut catalog, &mut supplement, &Proposal::Batch(vec![set(Some("1")), add.clone(), add])).is_err());
        assert_eq!((catalog, supplement), Default::default());
    }

    #[test]
    fn copies_and_deltas_carry_the_supplement() {
        let (mut last, mut copy) = (None::<Metadata>, Vec::new());
        for proposal in [set(Some("1")), Proposal::Command(add_leaf("a:1")), set(Some("2")), set(None)] {
            let next = after(&last.clone().unwrap_or_default(), &proposal);
            copy.extend(next.encode_copy(last.as_ref()).unwrap());
            assert_eq!(Metadata::decode_copy(&copy).unwrap(), next);
            last = Some(next);
        }
        assert_eq!(last.unwrap().catalog.version, 4);
    }
}
