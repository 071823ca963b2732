//! The TCP connection to a server, with TLS if the settings ask for it.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme, StreamOwned};
use socket2::{SockRef, TcpKeepalive};
use stoa_ingest::internal::mirror::{Authority, Settings, TlsMode};
use stoa_ingest::{Error, Result};

/// For connecting, the TLS handshake and each write.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A read returns after this time, so that its thread can do other things.
const READ_TICK: Duration = Duration::from_millis(50);
/// Finds a dead server while a command waits without a limit.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new().with_time(Duration::from_secs(20)).with_interval(Duration::from_secs(5));

pub(crate) trait Duplex: Read + Write + Send {}

impl<T: Read + Write + Send> Duplex for T {}

pub(crate) struct Socket {
    pub stream: Box<dyn Duplex>,
    pub peer: SocketAddr,
    /// Only the server can read what is sent.
    pub is_private: bool,
}

impl Socket {
    pub fn open(settings: &Settings) -> Result<Socket> {
        let failed = |error: io::Error| {
            let message = format!("cannot connect to PostgreSQL at {}:{}: {error}", settings.host, settings.port);
            let is_refused = error.get_ref().is_some_and(<dyn std::error::Error + Send + Sync>::is::<rustls::Error>);
            if is_refused {
                Error::Denied(message + ": check ssl_ca and ssl_mode in CONFIG")
            } else {
                Error::Unavailable(message)
            }
        };
        let (mut tcp, peer) = connect(settings).map_err(failed)?;
        let is_loopback = peer.ip().is_loopback();
        let mode = match settings.tls {
            TlsMode::Auto if is_loopback && settings.authority == Authority::System => TlsMode::Disable,
            TlsMode::Auto => TlsMode::VerifyFull,
            mode => mode,
        };
        if mode == TlsMode::Disable {
            tcp.set_read_timeout(Some(READ_TICK)).map_err(failed)?;
            return Ok(Socket { stream: Box::new(tcp), peer, is_private: is_loopback });
        }
        let mut tls = client(settings, mode)?;
        let (mut request, mut answer) = (BytesMut::new(), [0]);
        postgres_protocol::message::frontend::ssl_request(&mut request);
        tcp.write_all(&request).and_then(|()| tcp.read_exact(&mut answer)).map_err(failed)?;
        if answer != *b"S" {
            return Err(Error::Denied(
                "the PostgreSQL server does not support TLS: enable it, or set ssl_mode to disable".into(),
            ));
        }
        while tls.is_handshaking() {
            tls.complete_io(&mut tcp).map_err(failed)?;
        }
        tcp.set_read_timeout(Some(READ_TICK)).map_err(failed)?;
        Ok(Socket { stream: Box::new(StreamOwned::new(tls, tcp)), peer, is_private: true })
    }
}

fn connect(settings: &Settings) -> io::Result<(TcpStream, SocketAddr)> {
    let mut failure = io::Error::other("the host has no address");
    for address in (settings.host.as_str(), settings.port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, TIMEOUT) {
            Ok(tcp) => {
                tcp.set_nodelay(true)?;
                tcp.set_read_timeout(Some(TIMEOUT))?;
                tcp.set_write_timeout(Some(TIMEOUT))?;
                SockRef::from(&tcp).set_tcp_keepalive(&KEEPALIVE)?;
                return Ok((tcp, address));
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn client(settings: &Settings, mode: TlsMode) -> Result<ClientConnection> {
    let invalid = |error: &dyn std::fmt::Display| Error::Invalid(format!("cannot use TLS: {error}"));
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; see docs/development/dependencies.md")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    // As in libpq, `require` checks the certificate if an authority is given.
    let checks = mode != TlsMode::Require || settings.authority != Authority::System;
    let verifier = Verifier {
        trusted: checks.then(|| certificates(&settings.authority)).transpose()?,
        checks_name: mode == TlsMode::VerifyFull,
        algorithms: provider.signature_verification_algorithms,
    };
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().map_err(|e| invalid(&e))?;
    let config = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    let name = ServerName::try_from(settings.host.clone()).map_err(|error| invalid(&error))?;
    ClientConnection::new(Arc::new(config), name).map_err(|error| invalid(&error))
}

fn certificates(authority: &Authority) -> Result<Vec<CertificateDer<'static>>> {
    let read: std::result::Result<Vec<_>, _> = match authority {
        Authority::System => return Ok(rustls_native_certs::load_native_certs().certs),
        Authority::File(path) => CertificateDer::pem_file_iter(path).and_then(Iterator::collect),
        Authority::Text(text) => CertificateDer::pem_slice_iter(text.as_bytes()).collect(),
    };
    let read = read.ok().filter(|certificates| !certificates.is_empty());
    read.ok_or_else(|| Error::Invalid("ssl_ca must be a readable PEM file with a certificate, or the text of one".into()))
}

#[derive(Debug)]
struct Verifier {
    /// `None` accepts any certificate.
    trusted: Option<Vec<CertificateDer<'static>>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

type Verified<T> = std::result::Result<T, rustls::Error>;

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Verified<ServerCertVerified> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        let parsed = ParsedCertificate::try_from(own)?;
        // A self-signed certificate, as PostgreSQL's manual creates it, is its own authority.
        if !trusted.iter().any(|known| known == own) {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(trusted.iter().cloned());
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, chain, now, self.algorithms.all)?;
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Verified<HandshakeSignatureValid> {
        verify_tls12_signature(message, own, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Verified<HandshakeSignatureValid> {
        verify_tls13_signature(message, own, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
