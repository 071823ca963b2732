//! Row policies in the definition of their table. Storage keeps them, and the binder enforces them.

use stoa_schema::manifest_capnp::row_policy;

use super::TableDef;

/// A condition on the rows that some users may read and write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowPolicy {
    /// Its name, which is unique in the table.
    pub name: String,
    /// The condition, as stored SQL.
    pub condition: String,
    /// The time zone in which it was bound.
    pub zone: String,
    /// Whether it is combined with the other policies by AND instead of OR.
    pub restrictive: bool,
    /// Names of users and roles.
    pub grantees: Vec<String>,
    /// Whether it applies to everyone but the grantees.
    pub all_except: bool,
}

impl RowPolicy {
    pub(super) fn write(&self, mut to: row_policy::Builder<'_>) {
        to.set_name(&self.name);
        to.set_condition(&self.condition);
        to.set_zone(&self.zone);
        to.set_restrictive(self.restrictive);
        to.set_all_except(self.all_except);
        let mut grantees = to.init_grantees(self.grantees.len() as u32);
        (0..).zip(&self.grantees).for_each(|(at, name)| grantees.set(at, name.as_str()));
    }

    pub(super) fn read(from: row_policy::Reader<'_>) -> capnp::Result<RowPolicy> {
        Ok(RowPolicy {
            name: from.get_name()?.to_string()?,
            condition: from.get_condition()?.to_string()?,
            zone: from.get_zone()?.to_string()?,
            restrictive: from.get_restrictive(),
            grantees: from.get_grantees()?.iter().map(|name| Ok(name?.to_string()?)).collect::<capnp::Result<_>>()?,
            all_except: from.get_all_except(),
        })
    }
}

impl TableDef {
    /// Its row policies.
    #[doc(hidden)]
    #[must_use]
    pub fn row_policies(&self) -> &[RowPolicy] {
        &self.layout.row_policies
    }

    /// The same definition with other row policies.
    #[doc(hidden)]
    #[must_use]
    pub fn with_row_policies(mut self, policies: Vec<RowPolicy>) -> TableDef {
        self.layout.row_policies = policies.into();
        self
    }
}
