//! Stands for `client.rs` in a build without the feature `backup`, which has no HTTP client.

use stoa_exec::CancelToken;
use stoa_sql::internal::IcebergCatalog;

use super::RequestError;
use crate::file_access::FileAccess;

/// There is none.
pub(crate) enum Client {}

impl Client {
    pub fn open(_: IcebergCatalog, _: &FileAccess, _: &CancelToken) -> Result<Client, RequestError> {
        Err(RequestError::invalid("this build of Stoa does not support Iceberg catalogs"))
    }

    pub fn check(&self) -> Result<(), RequestError> {
        match *self {}
    }

    pub fn list_tables(&self) -> Result<Vec<String>, RequestError> {
        match *self {}
    }

    pub fn load_table(&self, _: &str) -> Result<Option<Vec<u8>>, RequestError> {
        match *self {}
    }
}
