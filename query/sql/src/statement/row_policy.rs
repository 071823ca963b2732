//! The statements about row policies, and the policies that the binder applies to a table.

use stoa_functions::Zone;

use super::Statement;

/// A policy in the stored form. It is not bound when its table is created, because a dump may create what it names later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpedPolicy {
    /// Its name, type and condition.
    pub policy: PolicyCondition,
    /// The users and roles after TO, or after `TO ALL EXCEPT`.
    pub grantees: Vec<String>,
    /// `TO ALL`.
    pub all_except: bool,
}

/// A statement about row policies.
#[derive(Clone, Debug, PartialEq)]
pub enum RowPolicyStatement {
    /// `CREATE TABLE ... ROW POLICY ...`, as SHOW CREATE TABLE writes it.
    CreateTable {
        /// The [`Statement::CreateTable`] without them.
        create: Box<Statement>,
        /// Its policies.
        policies: Vec<DumpedPolicy>,
    },
    /// `CREATE ROW POLICY`.
    Create {
        /// The policy.
        name: String,
        /// Its table.
        table: String,
        /// Whether it takes the place of one of that name.
        or_replace: bool,
        /// Whether one of that name stays.
        if_not_exists: bool,
        /// `AS RESTRICTIVE`.
        restrictive: bool,
        /// The condition of USING, as stored SQL.
        condition: String,
        /// The users and roles after TO, or after `TO ALL EXCEPT`.
        grantees: Vec<String>,
        /// `TO ALL`.
        all_except: bool,
    },
    /// `DROP ROW POLICY`.
    Drop {
        /// The policy.
        name: String,
        /// Its table.
        table: String,
        /// Whether a missing policy or table is fine.
        if_exists: bool,
    },
    /// `SHOW ROW POLICIES`.
    Show {
        /// The table; otherwise all of the database.
        table: Option<String>,
    },
    /// `SHOW CREATE ROW POLICY`.
    ShowCreate {
        /// The policy.
        name: String,
        /// Its table.
        table: String,
    },
}

impl RowPolicyStatement {
    pub(crate) fn is_ddl(&self) -> bool {
        !matches!(self, RowPolicyStatement::Show { .. } | RowPolicyStatement::ShowCreate { .. })
    }

    pub(crate) fn creates_table(&self) -> bool {
        matches!(self, RowPolicyStatement::CreateTable { .. })
    }

    /// The CREATE TABLE within it.
    pub(crate) fn create_table_mut(&mut self) -> Option<&mut Statement> {
        if let RowPolicyStatement::CreateTable { create, .. } = self { Some(create) } else { None }
    }

    pub(crate) fn table_mut(&mut self) -> Option<&mut String> {
        match self {
            RowPolicyStatement::Create { table, .. }
            | RowPolicyStatement::Drop { table, .. }
            | RowPolicyStatement::ShowCreate { table, .. } => Some(table),
            RowPolicyStatement::CreateTable { create, .. } => create.names_mut().pop(),
            RowPolicyStatement::Show { table } => table.as_mut(),
        }
    }
}

/// The policies of a table that apply to a session. A row passes if it meets one permissive condition and all restrictive ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowFilter {
    /// The conditions.
    pub policies: Vec<PolicyCondition>,
    /// The actual time in microseconds since 1970, if the session has set another one.
    pub clock: Option<i64>,
}

/// The condition of one policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyCondition {
    /// The name of the policy.
    pub name: String,
    /// A result of [`crate::internal::stored_condition`].
    pub condition: String,
    /// The time zone in which it is bound.
    pub zone: Zone,
    /// Whether it is combined with the others by AND instead of OR.
    pub restrictive: bool,
}
