//! The requests of one statement to a catalog.

use std::sync::Arc;

use stoa_backup::internal::{CatalogError, RestCatalog};
use stoa_exec::CancelToken;
use stoa_files::internal::is_below_address;
use stoa_sql::internal::IcebergCatalog;

use super::RequestError;
use crate::file_access::FileAccess;

/// A catalog whose URLs the node allows.
pub(crate) struct Client {
    catalog: Arc<RestCatalog>,
    cancel: CancelToken,
}

impl From<CatalogError> for RequestError {
    fn from(error: CatalogError) -> RequestError {
        RequestError { is_unreachable: matches!(error, CatalogError::Unreachable(_)), message: error.to_string() }
    }
}

impl Client {
    /// Checks the options and the URLs. This sends no request.
    pub fn open(catalog: IcebergCatalog, access: &FileAccess, cancel: &CancelToken) -> Result<Client, RequestError> {
        let IcebergCatalog { url, config, credentials } = catalog;
        let catalog = RestCatalog::open(&url, config.0.into_iter().chain(credentials.0).collect())?;
        if let Some(url) = catalog.urls().into_iter().find(|url| !allows(access, url)) {
            return Err(RequestError::invalid(format!("'{url}' is outside the allowed directories of this server (--files)")));
        }
        Ok(Client { catalog, cancel: cancel.clone() })
    }

    /// Checks that the namespace exists.
    pub fn check(&self) -> Result<(), RequestError> {
        Ok(self.catalog.check(&|| self.cancel.check().is_err())?)
    }

    /// The names of the tables, sorted.
    pub fn list_tables(&self) -> Result<Vec<String>, RequestError> {
        Ok(self.catalog.list_tables(&|| self.cancel.check().is_err())?)
    }

    /// The metadata of the table with exactly this name.
    pub fn load_table(&self, name: &str) -> Result<Option<Vec<u8>>, RequestError> {
        Ok(self.catalog.load_table(name, &|| self.cancel.check().is_err())?)
    }
}

fn allows(access: &FileAccess, url: &str) -> bool {
    // The final slash admits an entry that is the URL itself.
    let url = format!("{}/", url.trim_end_matches('/'));
    match access {
        FileAccess::All => true,
        FileAccess::Below(folders) => folders.iter().any(|folder| is_below_address(&folder.to_string_lossy(), &url)),
        FileAccess::BackupsOnly => false,
    }
}
