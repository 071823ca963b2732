//! What a session knows about its client.

use std::io::Read;
use std::sync::Arc;

use super::upload::Uploading;
use crate::{Clients, FileAccess};

/// See the module.
#[derive(Clone)]
pub(crate) struct Client {
    /// It uses the MySQL protocol.
    pub mysql: bool,
    /// It is another coordinator.
    pub is_forwarded: bool,
    pub connection: Option<Arc<ClientConnection>>,
    /// The clients of the same server.
    pub others: Option<Arc<dyn Clients>>,
    /// The files that statements may use, unless a cluster decides that. Read it through `Context::file_access`.
    pub file_access: FileAccess,
    pub files: Option<ClientFiles>,
    /// What COPY reads instead of a file.
    pub upload: Option<Arc<Uploading>>,
}

impl Default for Client {
    fn default() -> Client {
        Client {
            mysql: false,
            is_forwarded: false,
            connection: None,
            others: None,
            file_access: FileAccess::All,
            files: None,
            upload: None,
        }
    }
}

/// Opens a file that the client of a session has, by its name.
pub type ClientFiles = Arc<dyn Fn(&str) -> std::io::Result<Box<dyn Read + Send>> + Send + Sync>;

/// The MySQL connection that a session belongs to.
pub struct ClientConnection {
    /// The value of `connection_id()`.
    pub id: u32,
    /// `user@host`.
    pub account: String,
    /// Whether affected rows include rows that an update left unchanged (`CLIENT_FOUND_ROWS`).
    pub found_rows: bool,
    /// The rows of SHOW STATUS.
    pub status: Box<dyn Fn() -> Vec<[String; 2]> + Send + Sync>,
}
