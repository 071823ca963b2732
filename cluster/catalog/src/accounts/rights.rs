//! The successor of [`Privilege`], and one grant of it.

use std::fmt;

use serde::{Deserialize, Serialize};
use stoa_columnstore::DroppedName;

use crate::{Privilege, Scope};

/// Something that can be granted. Apart from the grant option, each further one is a part of a basic privilege.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Right {
    /// One of those that make up ALL.
    Basic(Privilege),
    /// See the sessions and statements of all users.
    Process,
    /// Read the definition of a view.
    ShowView,
    /// Create views.
    CreateView,
    /// Create temporary tables.
    CreateTemporaryTables,
    /// Create and drop indexes.
    Index,
    /// Lock tables.
    LockTables,
    /// Call functions.
    Execute,
    /// Create functions.
    CreateRoutine,
    /// Drop and replace functions.
    AlterRoutine,
    /// Grant and revoke one's own privileges.
    GrantOption,
}

/// Each further right with its name and the privilege that includes it.
const FURTHER: [(Right, &str, Privilege); 10] = [
    (Right::Process, "PROCESS", Privilege::Cluster),
    (Right::ShowView, "SHOW VIEW", Privilege::Select),
    (Right::CreateView, "CREATE VIEW", Privilege::Create),
    (Right::CreateTemporaryTables, "CREATE TEMPORARY TABLES", Privilege::Create),
    (Right::Index, "INDEX", Privilege::Alter),
    (Right::LockTables, "LOCK TABLES", Privilege::Update),
    (Right::Execute, "EXECUTE", Privilege::Select),
    (Right::CreateRoutine, "CREATE ROUTINE", Privilege::Create),
    (Right::AlterRoutine, "ALTER ROUTINE", Privilege::Drop),
    (Right::GrantOption, "GRANT OPTION", Privilege::Cluster),
];

impl Right {
    /// All of them.
    pub fn all() -> impl Iterator<Item = Right> {
        Privilege::ALL.into_iter().map(Right::Basic).chain(FURTHER.into_iter().map(|(right, ..)| right))
    }

    /// The right that SQL calls so.
    #[must_use]
    pub fn parse(name: &str) -> Option<Right> {
        let name = if name.eq_ignore_ascii_case("SUPER") { "CLUSTER" } else { name };
        Right::all().find(|right| right.to_string().eq_ignore_ascii_case(name))
    }

    /// The basic privilege that includes it.
    #[must_use]
    pub fn basic(self) -> Privilege {
        match self {
            Right::Basic(privilege) => privilege,
            _ => FURTHER.iter().find(|(right, ..)| *right == self).map_or(Privilege::Cluster, |(.., basic)| *basic),
        }
    }

    /// The wider scope that it needs, if it cannot be granted on this one.
    pub(super) fn needs_wider(self, scope: &Scope) -> Option<&'static str> {
        match (self, scope) {
            (_, Scope::Everywhere) => None,
            (Right::Basic(Privilege::Cluster | Privilege::File) | Right::Process, _) => Some("*.*"),
            (Right::CreateTemporaryTables | Right::Execute | Right::CreateRoutine | Right::AlterRoutine, Scope::Table(..)) => {
                Some("a database")
            }
            _ => None,
        }
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Right::Basic(privilege) => privilege.fmt(f),
            _ => f.write_str(FURTHER.iter().find(|(right, ..)| right == self).map_or("", |(_, name, _)| name)),
        }
    }
}

/// A right on an object. Stored ones have their names in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Permit {
    /// The object.
    pub scope: Scope,
    /// What it allows.
    pub right: Right,
    /// The column of the table that it is limited to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<String>,
}

impl Permit {
    /// A right on all of a scope.
    #[must_use]
    pub fn new(right: Right, scope: Scope) -> Permit {
        Permit { scope, right, column: None }
    }

    /// The least one on a scope.
    pub(super) fn first_on(scope: &Scope) -> Permit {
        Permit::new(Right::Basic(Privilege::Select), scope.clone())
    }

    /// The privilege, if [`crate::Grants`] can hold it.
    pub(super) fn as_basic(&self) -> Option<Privilege> {
        if let (Right::Basic(privilege), None) = (self.right, &self.column) { Some(privilege) } else { None }
    }

    /// Whether its object is outside the recycle bin.
    #[must_use]
    pub fn is_live(&self) -> bool {
        super::is_live_scope(&self.scope)
    }

    /// Its scope under the names from before any DROP, and the ID of its object in the recycle bin.
    #[must_use]
    pub fn original_scope(&self) -> (Scope, Option<u64>) {
        let original =
            |name: &str| DroppedName::decode(name).map_or((name.to_owned(), None), |d| (d.name.to_owned(), Some(d.id)));
        match &self.scope {
            Scope::Everywhere => (Scope::Everywhere, None),
            Scope::Database(database) => {
                let (database, id) = original(database);
                (Scope::Database(database), id)
            }
            Scope::Table(database, table) => {
                let ((database, outer), (table, id)) = (original(database), original(table));
                (Scope::Table(database, table), id.or(outer))
            }
        }
    }
}
