//! Connection settings behind an opaque type, so that a release can add more.

use std::path::PathBuf;

use crate::{Client, Options, Result, Tls, TlsFiles};

/// The settings of a connection. See [`Client::builder`].
#[derive(Clone)]
#[must_use]
pub struct ClientBuilder {
    options: Options,
    tls: TlsFiles,
}

impl ClientBuilder {
    pub(crate) fn new(addresses: Vec<String>) -> ClientBuilder {
        ClientBuilder { options: Options { addresses, ..Options::default() }, tls: TlsFiles::default() }
    }

    /// The user name. The default is `root`.
    pub fn user(mut self, name: impl Into<String>) -> ClientBuilder {
        self.options.login.user = name.into();
        self
    }

    /// The user's password.
    pub fn password(mut self, password: impl Into<String>) -> ClientBuilder {
        self.options.login.password = password.into();
        self
    }

    /// The initial database. The default is `stoa`.
    pub fn database(mut self, name: impl Into<String>) -> ClientBuilder {
        self.options.login.database = name.into();
        self
    }

    /// The cluster's shared secret.
    pub fn secret(mut self, secret: impl Into<Vec<u8>>) -> ClientBuilder {
        self.options.security.secret = secret.into();
        self
    }

    /// Requires TLS, and verifies coordinators against the CA certificates in this PEM file.
    pub fn tls_ca(mut self, path: impl Into<PathBuf>) -> ClientBuilder {
        self.tls.ca = Some(path.into());
        self
    }

    /// Connects.
    ///
    /// # Errors
    /// If the certificates cannot be read, or as [`Client::connect`].
    pub fn connect(mut self) -> Result<Client> {
        self.options.security.tls = Tls::load(&self.tls)?;
        Client::connect(&self.options)
    }
}
