//! Addresses of nodes, and the other conditions of commands that do not come as SQL.

use crate::{AdminCommand, BackupsCommand};

/// The address HOST:PORT of a text. A user before an `@`, which other systems have there, is left out.
///
/// # Errors
/// If the text has no host or no port.
pub fn parse_address(text: &str) -> Result<String, String> {
    let address = text.rsplit('@').next().unwrap_or(text);
    let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty()).and_then(|(_, port)| port.parse::<u16>().ok());
    port.map(|_| address.to_owned()).ok_or_else(|| format!("invalid address '{address}': expected HOST:PORT"))
}

/// A value that SQL has no default for.
fn given(value: &str, what: &str) -> Result<(), String> {
    if value.is_empty() { Err(format!("expected {what}")) } else { Ok(()) }
}

impl AdminCommand {
    /// The command with checked addresses, under the conditions that the grammar of SQL has for its statement.
    ///
    /// # Errors
    /// What is missing, or which address is none.
    pub fn checked(mut self) -> Result<AdminCommand, String> {
        const DATABASE: &str = "a database";
        const PLACE: &str = "a backup location";
        match &mut self {
            AdminCommand::AttachLeaf { address } if address.is_empty() => {}
            AdminCommand::AddLeaf { address, .. }
            | AdminCommand::RemoveLeaf { address, .. }
            | AdminCommand::AddCoordinator { address }
            | AdminCommand::RemoveCoordinator { address }
            | AdminCommand::DetachLeaf { address, .. }
            | AdminCommand::AttachLeaf { address } => *address = parse_address(address)?,
            AdminCommand::Recover { leaves } | AdminCommand::ExplainRecover { leaves } => {
                given(leaves.first().map_or("", |leaf| leaf), "the address of a leaf")?;
                for leaf in leaves {
                    *leaf = parse_address(leaf)?;
                }
            }
            AdminCommand::RestoreRedundancy { database }
            | AdminCommand::ExplainRestoreRedundancy { database }
            | AdminCommand::SetRedundancy { database, .. }
            | AdminCommand::ExplainSetRedundancy { database, .. }
            | AdminCommand::SplitPartitions { database }
            | AdminCommand::ExplainSplitPartitions { database } => {
                given(database, DATABASE)?;
            }
            AdminCommand::Backup { database, to: place, .. }
            | AdminCommand::Restore { database, from: place, .. }
            | AdminCommand::Backups(BackupsCommand::Restore { database, place, .. }) => {
                given(database, DATABASE)?;
                given(place, PLACE)?;
            }
            AdminCommand::Backups(BackupsCommand::RestoreTable { table, place, .. }) => {
                given(table, "the name of a table")?;
                given(place, PLACE)?;
            }
            AdminCommand::Backups(BackupsCommand::Drop { place, backup, .. }) => {
                given(backup, "the name of a backup")?;
                given(place, PLACE)?;
            }
            AdminCommand::Backups(
                BackupsCommand::List { place } | BackupsCommand::Check { place, .. } | BackupsCommand::DropOld { place, .. },
            ) => given(place, PLACE)?,
            _ => {}
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for (text, address) in [("a:1", "a:1"), ("root@10.0.0.1:3306", "10.0.0.1:3306"), ("[::1]:7", "[::1]:7")] {
            assert_eq!(parse_address(text), Ok(address.to_owned()));
        }
        for text in ["", "nowhere", ":1", "a:", "a:99999", "a:b"] {
            assert!(parse_address(text).unwrap_err().ends_with("expected HOST:PORT"), "{text}");
        }
    }

    #[test]
    fn commands_have_what_their_statements_need() {
        let add = AdminCommand::AddLeaf { address: "root@a:1".into(), group: 0 };
        assert_eq!(add.checked(), Ok(AdminCommand::AddLeaf { address: "a:1".into(), group: 0 }));
        let all = AdminCommand::AttachLeaf { address: String::new() };
        assert_eq!(all.clone().checked(), Ok(all));
        let backup =
            |database: &str, to: &str| AdminCommand::Backup { database: database.into(), to: to.into(), incremental: false };
        assert!(backup("d", "/b").checked().is_ok());
        for (command, what) in [
            (backup("", "/b"), "a database"),
            (backup("d", ""), "a backup location"),
            (AdminCommand::RestoreRedundancy { database: String::new() }, "a database"),
            (AdminCommand::Recover { leaves: vec![] }, "a leaf"),
            (AdminCommand::Recover { leaves: vec!["a:1".into(), "b".into()] }, "invalid address 'b'"),
            (AdminCommand::DetachLeaf { address: "a".into(), force: true }, "invalid address 'a'"),
        ] {
            let error = command.clone().checked().unwrap_err();
            assert!(error.contains(what), "{command:?}: {error}");
        }
    }
}
