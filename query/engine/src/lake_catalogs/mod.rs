//! Databases that are a namespace of an Iceberg REST catalog. Such a database stores nothing but its [`LocalName::Catalog`] entry.
//!
//! The node's `--files` list is checked whenever a client is made, and so for each statement.

#[cfg(feature = "backup")]
mod client;
#[cfg(not(feature = "backup"))]
mod without_client;

use stoa_error::Cause;
use stoa_plan::names::{LocalName, TableName, qualified};

#[cfg(feature = "backup")]
pub(crate) use self::client::Client;
#[cfg(not(feature = "backup"))]
pub(crate) use self::without_client::Client;
use crate::{Error, Result, Store};

/// Begins the name under which a statement scans a table of a catalog.
const SCANNED: &str = "iceberg:";

/// Why a request to a catalog failed.
#[derive(Clone)]
pub(crate) struct RequestError {
    pub message: String,
    /// Further requests would probably wait as long in vain.
    pub is_unreachable: bool,
}

impl RequestError {
    pub fn invalid(why: impl std::fmt::Display) -> RequestError {
        RequestError { message: why.to_string(), is_unreachable: false }
    }

    pub fn in_database(&self, database: &str) -> Error {
        Error::Invalid(format!("Iceberg catalog of database '{database}': {}", self.message))
    }
}

/// Whether the database of a name is that of a catalog.
pub(crate) fn is_in_catalog(store: &dyn Store, name: &str) -> bool {
    store.catalog_entry(TableName::decode(name).database_or(store.database_name())).is_some()
}

/// Refuses to create or change the object of a name in the database of a catalog.
pub(crate) fn check_writable(store: &dyn Store, name: &str) -> Result<()> {
    if !is_in_catalog(store, name) {
        return Ok(());
    }
    let database = TableName::decode(name).database_or(store.database_name());
    Err(Error::Known(Cause::NotSupported, format!("database '{database}' is read-only because it is an Iceberg catalog")))
}

/// The name under which a statement scans a table. Like that of a file, it is in no database. Its tag is the length of the database.
pub(crate) fn scan_name(database: &str, table: &str) -> String {
    LocalName::Temporary { name: &format!("{SCANNED}{database}.{table}"), tag: &format!("{:x}", database.len()) }.encode()
}

/// The qualified name of the table, if this is a [`scan_name`]. Privileges are granted on that.
pub(crate) fn scanned_table(scan: &str) -> Option<String> {
    let LocalName::Temporary { name, tag } = LocalName::decode(scan.strip_prefix(SCANNED)?) else { return None };
    let (database, table) = name.split_at_checked(usize::from_str_radix(tag, 16).ok().filter(|length| *length > 0)?)?;
    Some(qualified(database, table.strip_prefix('.')?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scans_name_their_tables() {
        for (database, table) in [("lake", "Orders"), ("a.b", "c.d"), ("a_rather_long_name", "größe")] {
            let name = scan_name(database, table);
            assert_eq!((scanned_table(&name), TableName::decode(&name).database), (Some(qualified(database, table)), None));
        }
        for other in ["t", "iceberg:a.b", &LocalName::of_statement("iceberg:.b").encode()] {
            assert_eq!(scanned_table(other), None);
        }
    }
}
