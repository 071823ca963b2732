//! Authentication and encryption of connections: the secret of the cluster, and TLS.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tokio_util::either::Either;

use crate::{Failure, FailureKind, Result};

/// The secret of a cluster, and the encryption of its connections.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// The cluster's secret; empty where none is set.
    pub secret: Vec<u8>,
    /// Encryption; by default none.
    pub tls: Tls,
}

impl Security {
    /// A secret, without TLS.
    #[must_use]
    pub fn new(secret: impl Into<Vec<u8>>) -> Security {
        Security { secret: secret.into(), tls: Tls::default() }
    }

    /// The same secret, with TLS.
    #[must_use]
    pub fn with(self, tls: Tls) -> Security {
        Security { tls, ..self }
    }

    /// Compares secrets in constant time.
    #[must_use]
    pub fn is(&self, other: &[u8]) -> bool {
        let equals = |secret: &[u8]| {
            let differ = secret.iter().zip(other).fold(0, |sum, (a, b)| sum | (a ^ b));
            secret.len() == other.len() && differ == 0
        };
        match &*self.tls.0.secrets.read() {
            Some(Secrets { current, additional }) => equals(current) | (equals(additional) & !additional.is_empty()),
            None => equals(&self.secret),
        }
    }

    /// Replaces the secret for the new connections of all clones. They present `current`, and also accept `additional` unless it is empty.
    #[doc(hidden)]
    pub fn set_secrets(&self, current: &[u8], additional: &[u8]) {
        *self.tls.0.secrets.write() = Some(Secrets { current: current.to_vec(), additional: additional.to_vec() });
    }

    /// The secret that new connections present.
    #[doc(hidden)]
    #[must_use]
    pub fn current_secret(&self) -> Vec<u8> {
        self.tls.0.secrets.read().as_ref().map_or(&self.secret, |secrets| &secrets.current).clone()
    }

    /// What a port that others can reach would lack; `None` if nothing.
    pub(crate) fn lacks(&self) -> Option<&'static str> {
        match (self.secret.is_empty(), self.tls.accept().is_none()) {
            (true, true) => Some("a cluster secret and TLS"),
            (true, false) => Some("a cluster secret"),
            (false, true) => Some("TLS"),
            (false, false) => None,
        }
    }
}

/// Encryption of connections. Clones share the certificates that were read last.
#[derive(Clone, Default)]
pub struct Tls(Arc<Credentials>);

/// What a node can reload.
#[derive(Default)]
struct Credentials {
    files: TlsFiles,
    read: RwLock<Configs>,
    /// They replace [`Security::secret`], which its clones do not share.
    secrets: RwLock<Option<Secrets>>,
}

struct Secrets {
    current: Vec<u8>,
    additional: Vec<u8>,
}

/// What connections are made with.
#[derive(Default)]
struct Configs {
    accept: Option<Arc<ServerConfig>>,
    connect: Option<Arc<ClientConfig>>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("accept", &self.accept().is_some()).field("connect", &self.connect().is_some()).finish()
    }
}

/// Where certificates and keys are, in PEM.
#[derive(Clone, Debug, Default)]
pub struct TlsFiles {
    /// The certificate that a node shows, and those between it and the authority.
    pub cert: Option<PathBuf>,
    /// Its private key.
    pub key: Option<PathBuf>,
    /// The authorities whose certificates are trusted.
    pub ca: Option<PathBuf>,
}

/// Bytes of a connection, encrypted or not.
pub(crate) trait Bytes: AsyncRead + AsyncWrite + Send {}
impl<T: AsyncRead + AsyncWrite + Send> Bytes for T {}

/// A connection that can be taken apart again.
pub(crate) type NodeStream<S = TcpStream> = Either<S, Box<TlsStream<S>>>;

impl Tls {
    /// Reads certificates and keys: with a certificate and its key a node takes encrypted connections and no others, with authorities it
    /// makes encrypted connections and no others.
    ///
    /// # Errors
    /// If a file cannot be read or does not hold what it should, or a certificate comes without its key.
    pub fn load(files: &TlsFiles) -> Result<Tls> {
        Ok(Tls(Arc::new(Credentials { files: files.clone(), read: RwLock::new(read(files)?), secrets: RwLock::default() })))
    }

    /// Reads the same files again. Connections that are made from then on go by them; those that stand go on.
    ///
    /// # Errors
    /// As [`Tls::load`]; what was read before stays in use.
    pub fn reload(&self) -> Result<()> {
        let read = read(&self.0.files)?;
        *self.0.read.write() = read;
        Ok(())
    }

    /// Whether any connection is encrypted.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.accept().is_some() || self.connect().is_some()
    }

    /// Whether clients can connect by TLS.
    #[must_use]
    pub fn accepts(&self) -> bool {
        self.accept().is_some()
    }

    fn accept(&self) -> Option<Arc<ServerConfig>> {
        self.0.read.read().accept.clone()
    }

    fn connect(&self) -> Option<Arc<ClientConfig>> {
        self.0.read.read().connect.clone()
    }

    /// The connection as a client sees it.
    pub(crate) async fn to_server(&self, stream: TcpStream, address: &str) -> Result<NodeStream> {
        let Some(config) = self.connect() else { return Ok(Either::Left(stream)) };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(|e| user(format!("{address}: {e}")))?;
        let connected = TlsConnector::from(config).connect(name, stream).await;
        Ok(Either::Right(Box::new(connected.map_err(|error| no_tls(address, &error))?.into())))
    }

    /// The connection as a node sees it; `None` if the other side does not speak TLS where it must.
    pub(crate) async fn to_client(&self, stream: impl Bytes + Unpin + 'static) -> Option<Pin<Box<dyn Bytes>>> {
        Some(Box::pin(accepted(self.accept(), stream).await?))
    }

    /// As [`Tls::to_client`], for a connection that may become a channel.
    pub(crate) async fn to_node(&self, stream: TcpStream) -> Option<NodeStream> {
        accepted(self.accept(), stream).await
    }

    /// As [`Tls::to_client`], for clients of HTTP/2, which want that to be agreed on.
    #[cfg(feature = "flight")]
    pub(crate) async fn to_http2_client(&self, stream: TcpStream) -> Option<Pin<Box<dyn Bytes>>> {
        let with_http2 = |config: Arc<ServerConfig>| {
            let mut config = (*config).clone();
            config.alpn_protocols = vec![b"h2".to_vec()];
            Arc::new(config)
        };
        Some(Box::pin(accepted(self.accept().map(with_http2), stream).await?))
    }

    /// A hint for callers whose connection was closed at once.
    pub(crate) fn hint(&self) -> &'static str {
        if self.connect().is_none() { " (if the node uses TLS, specify --tls-ca FILE)" } else { "" }
    }
}

async fn accepted<S: Bytes + Unpin>(config: Option<Arc<ServerConfig>>, stream: S) -> Option<NodeStream<S>> {
    let Some(config) = config else { return Some(Either::Left(stream)) };
    match TlsAcceptor::from(config).accept(stream).await {
        Ok(stream) => Some(Either::Right(Box::new(stream.into()))),
        Err(error) => {
            tracing::warn!(%error, "connection refused: TLS handshake failed");
            None
        }
    }
}

/// A connection that breaks is no certificate error: its node may be ending, or a balancer has no node behind it.
fn no_tls(address: &str, error: &io::Error) -> Failure {
    let kind = if error.kind() == io::ErrorKind::InvalidData { FailureKind::Denied } else { FailureKind::Retryable };
    let hint = "check that the node uses TLS, with a certificate for this host signed by the CA in --tls-ca";
    Failure::new(kind, format!("TLS handshake with {address} failed: {error}; {hint}"))
}

fn read(files: &TlsFiles) -> Result<Configs> {
    let accept = match (&files.cert, &files.key) {
        (Some(cert), Some(key)) => Some(server(cert, key)?),
        (None, None) => None,
        _ => return Err(user("--tls-cert and --tls-key must be specified together")),
    };
    Ok(Configs { accept, connect: files.ca.as_deref().map(client).transpose()? })
}

fn server(cert: &Path, key: &Path) -> Result<Arc<ServerConfig>> {
    let certs: Vec<CertificateDer<'static>> =
        CertificateDer::pem_file_iter(cert).and_then(Iterator::collect).map_err(|e| file(cert, &e))?;
    if certs.is_empty() {
        return Err(file(cert, &user("it contains no certificate")));
    }
    let key_der = PrivateKeyDer::from_pem_file(key).map_err(|e| file(key, &e))?;
    crate::certificate_expiry::note(cert, &certs);
    let config = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config = config.map_err(user)?.with_no_client_auth().with_single_cert(certs, key_der);
    Ok(Arc::new(config.map_err(|e| file(cert, &e))?))
}

fn client(ca: &Path) -> Result<Arc<ClientConfig>> {
    let text = std::fs::read(ca).map_err(|e| file(ca, &e))?;
    let roots = authorities(&text).map_err(|failure| file(ca, &failure))?;
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    Ok(Arc::new(config.map_err(user)?.with_root_certificates(roots).with_no_client_auth()))
}

fn authorities(pem: &[u8]) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for cert in CertificateDer::pem_slice_iter(pem) {
        roots.add(cert.map_err(user)?).map_err(user)?;
    }
    if roots.is_empty() { Err(user("it contains no certificate")) } else { Ok(roots) }
}

/// Checks that clients with these authorities accept a node's certificate for a host; both in PEM.
///
/// # Errors
/// Why not.
pub fn check_certificate(certificate: &str, authority: &str, host: &str) -> Result<()> {
    let name = ServerName::try_from(host).map_err(|e| user(format!("{host}: {e}")))?;
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(user)?;
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(authorities(authority.as_bytes())?), provider()).build();
    let checked = verifier.map_err(user)?.verify_server_cert(&certificate, &[], &name, &[], UnixTime::now());
    checked.map(drop).map_err(user)
}

#[expect(deprecated, reason = "ring has no post-quantum key exchange; see docs/development/dependencies.md")]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn user(message: impl fmt::Display) -> Failure {
    Failure::new(FailureKind::User, message.to_string())
}

fn file(path: &Path, error: &dyn fmt::Display) -> Failure {
    user(format!("{}: {error}", path.display()))
}
