//! The answers of a store that is not a cluster: it has no other node to ask or wait for.

use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

use stoa_catalog::internal::{AccountChange, Objects};
use stoa_catalog::{Catalog, Privilege, Scope};
use stoa_exec::CancelToken;
use stoa_plan::{Query, ScanSource};
use stoa_sql::{SessionNames, Statement};

use super::ClusterStore;
use crate::authorization::ROOT;
use crate::authorization::account::Account;
use crate::authorization::context::AuthContext;
use crate::authorization::directory::DirectoryAccounts;
use crate::authorization::principal::Principal;
use crate::authorization::statements::no_accounts;
use crate::databases::FIRST;
use crate::{Error, FileAccess, Outcome, Result};

/// See the module.
#[derive(Clone)]
pub(crate) struct SingleNode {
    /// `None` for a store of another crate, which has no users.
    directory: Option<Arc<DirectoryAccounts>>,
    user: Arc<str>,
    principal: Arc<Principal>,
    database: Arc<str>,
}

/// That of a store that is no data directory.
pub(crate) static WITHOUT_ACCOUNTS: LazyLock<SingleNode> = LazyLock::new(|| SingleNode::of_owner(None));

impl SingleNode {
    /// For whoever has opened the store.
    pub fn of_owner(directory: Option<Arc<DirectoryAccounts>>) -> SingleNode {
        SingleNode { directory, user: ROOT.into(), principal: Arc::new(Principal::owner()), database: FIRST.into() }
    }

    pub fn for_principal(&self, user: &str, principal: Principal) -> SingleNode {
        SingleNode { user: user.into(), principal: Arc::new(principal), ..self.clone() }
    }

    pub fn on(&self, database: &str) -> SingleNode {
        SingleNode { database: database.into(), ..self.clone() }
    }

    pub fn auth(&self) -> AuthContext<'_> {
        let accounts = self.directory.as_ref().map(|directory| directory.current()).unwrap_or_default();
        let objects: Arc<dyn Objects> = match &self.directory {
            Some(directory) => directory.clone(),
            None => Arc::new(Catalog::default()),
        };
        AuthContext { accounts, objects, user: &self.user, database: &self.database, principal: &self.principal }
    }
}

impl ClusterStore for SingleNode {
    fn auth_context(&self) -> Option<AuthContext<'_>> {
        Some(self.auth())
    }

    fn change_accounts(&self, changes: Vec<AccountChange>) -> Result<()> {
        self.directory.as_ref().ok_or_else(no_accounts)?.change(&changes)
    }

    fn check(&self, statement: &Statement) -> Result<()> {
        let auth = self.auth();
        if auth.may_everything() { Ok(()) } else { auth.requirements().check_statement(statement) }
    }

    fn check_read(&self, name: &str) -> Result<()> {
        self.auth().check_table(Privilege::Select, name)
    }

    fn check_ttl(&self, table: &str) -> Result<()> {
        self.auth().check_table(Privilege::Delete, table)
    }

    fn stores_native_types(&self) -> bool {
        true
    }

    fn supports_indexes(&self) -> bool {
        true
    }

    fn file_folders(&self) -> Result<Arc<[PathBuf]>> {
        Ok(Arc::default())
    }

    fn file_access(&self, of_session: &FileAccess) -> Result<FileAccess> {
        self.auth().check(Privilege::File, &Scope::Everywhere).map(|()| of_session.clone())
    }

    fn node_file_access(&self, of_session: &FileAccess) -> Result<FileAccess> {
        Ok(of_session.clone())
    }

    fn local_scan_source(&self) -> ScanSource {
        ScanSource::Latest
    }

    fn leaves_have_files(&self, _: &[u8]) -> bool {
        false
    }

    fn session(&self) -> SessionNames {
        SessionNames { user: self.has_accounts().then(|| self.user_name()), ..SessionNames::default() }
    }

    fn user_name(&self) -> String {
        self.user.to_string()
    }

    fn lists(&self, name: &str) -> bool {
        let auth = self.auth();
        auth.may_everything() || auth.sees(&auth.table(name))
    }

    fn leave_out(&self, _: bool) -> Result<String> {
        Err(Error::Invalid("partial results require a cluster, not a data directory".into()))
    }

    fn forward(&self, _: &str, _: &CancelToken) -> Result<Option<(Outcome, Option<u64>)>> {
        Ok(None)
    }

    fn has_accounts(&self) -> bool {
        self.directory.as_ref().is_some_and(|directory| !directory.current().users.is_empty())
    }

    fn has_leaves(&self) -> bool {
        false
    }

    fn is_leader(&self) -> bool {
        true
    }

    fn has_other_coordinators(&self) -> bool {
        false
    }

    fn version(&self) -> u64 {
        0
    }

    fn catch_up(&self, _: u64) -> bool {
        false
    }

    fn partitions_read(&self, _: &Query) -> Option<String> {
        None
    }

    fn send_definitions(&self) {}
}
