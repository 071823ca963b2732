//! `stoa certificates`: an authority of one's own, and the certificates that it gives to nodes. `stoa cluster start --tls` uses it too.
//!
//! Invariants: an existing key stays, unless the caller replaces it, and a file is there whole or not at all.

use std::fs;
use std::io::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, date_time_ymd,
};

use stoa_columnstore::internal::replace_file;
use stoa_rpc::check_certificate;

use crate::args::CertificatesArgs;
use crate::{Error, Result};

const CA: &str = "ca.pem";
const CA_KEY: &str = "ca-key.pem";
const CERT: &str = "cert.pem";
const KEY: &str = "key.pem";

/// The name of authorities. Certificates refer to their issuer by it, so that it never changes.
const NAME: &str = "Stoa authority";
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Days for which a new authority is valid.
const AUTHORITY_DAYS: u32 = 3650;

/// What signs certificates.
struct Authority {
    /// Its own certificate, in PEM.
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

/// Runs the command.
///
/// # Errors
/// If a name is none, the authority cannot sign, or a file cannot be written.
pub fn run(args: &CertificatesArgs) -> Result<()> {
    let nodes: Vec<Vec<String>> = args.nodes.iter().map(|node| hosts(node)).collect::<Result<_>>()?;
    fs::create_dir_all(&args.dir).map_err(Error::file(&args.dir))?;
    let mut out = std::io::stdout();
    let (ca, ca_key) = (args.dir.join(CA), args.dir.join(CA_KEY));
    let authority = if ca.exists() || ca_key.exists() {
        Authority::load(&ca, &ca_key)?
    } else {
        let (authority, key) = Authority::new(NAME, Some(AUTHORITY_DAYS))?;
        store(&ca_key, &key)?;
        store(&ca, &authority.certificate)?;
        writeln!(out, "{}: new CA; keep {} private, because it can impersonate any node", ca.display(), ca_key.display())?;
        authority
    };
    for hosts in nodes {
        let folder = args.dir.join(&hosts[0]);
        fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
        let path = folder.join(KEY);
        let made = args.new_keys || !path.exists();
        let key = if made { KeyPair::generate().map_err(|e| failed(&e))? } else { read_key(&path)? };
        let certificate = authority.sign(&hosts, &key, Some(args.days))?;
        if made {
            store(&path, &key.serialize_pem())?;
        }
        store(&folder.join(CERT), &certificate)?;
        store(&folder.join(CA), &authority.certificate)?;
        let (names, which) = (hosts.join(", "), if made { "a new" } else { "the existing" });
        writeln!(out, "{}: certificate for {names} with {which} key, valid for {} days", folder.display(), args.days)?;
    }
    Ok(())
}

impl Authority {
    /// A new one with its key, valid for so many days, or for ever.
    fn new(name: &str, days: Option<u32>) -> Result<(Authority, String)> {
        let key = KeyPair::generate().map_err(|e| failed(&e))?;
        let params = authority_params(name, days)?;
        let certificate = params.self_signed(&key).map_err(|e| failed(&e))?.pem();
        let pem = key.serialize_pem();
        Ok((Authority { certificate, issuer: Issuer::new(params, key) }, pem))
    }

    /// The one that this command has put in these files.
    fn load(ca: &Path, ca_key: &Path) -> Result<Authority> {
        let certificate = fs::read_to_string(ca).map_err(Error::file(ca))?;
        let authority = Authority { certificate, issuer: Issuer::new(authority_params(NAME, None)?, read_key(ca_key)?) };
        let host = "localhost".to_owned();
        let signed = authority.sign(std::slice::from_ref(&host), &KeyPair::generate().map_err(|e| failed(&e))?, Some(1))?;
        check_certificate(&signed, &authority.certificate, &host).map_err(|why| {
            let way_out = "for an external CA, sign the certificate with that CA's own tools";
            Error::Invalid(format!("{}: cannot sign with {}: {why}; {way_out}", ca.display(), ca_key.display()))
        })?;
        Ok(authority)
    }

    /// A certificate for hosts, in PEM.
    fn sign(&self, hosts: &[String], key: &KeyPair, days: Option<u32>) -> Result<String> {
        let mut params = params(hosts, &hosts[0], days)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &self.issuer).map_err(|e| failed(&e))?.pem())
    }
}

fn authority_params(name: &str, days: Option<u32>) -> Result<CertificateParams> {
    let mut params = params(&[], name, days)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn params(hosts: &[String], name: &str, days: Option<u32>) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts).map_err(|e| failed(&e))?;
    params.distinguished_name.push(DnType::CommonName, name);
    // The default is a hash of the key, which a renewal keeps. RFC 5280 forbids an issuer to reuse a serial number.
    params.serial_number = Some(rand::random::<u64>().into());
    if let Some(days) = days {
        let now = date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        // The clocks of other machines may be behind.
        (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
    }
    Ok(params)
}

/// The names of a node, of which the first is that of its folder.
fn hosts(node: &str) -> Result<Vec<String>> {
    let of_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_name = |host: &str| !host.is_empty() && host.chars().all(of_name) && !host.starts_with('.');
    let check = |host: &str| {
        if host.parse::<IpAddr>().is_ok() || is_name(host) {
            return Ok(host.to_owned());
        }
        Err(Error::Invalid(format!("'{host}' is neither a host name nor an IP address: omit the port and brackets")))
    };
    node.split(',').map(check).collect()
}

fn read_key(path: &Path) -> Result<KeyPair> {
    let text = fs::read_to_string(path).map_err(Error::file(path))?;
    KeyPair::from_pem(&text).map_err(|e| unfit(path, &e))
}

fn failed(error: &rcgen::Error) -> Error {
    Error::Invalid(format!("cannot create certificates: {error}"))
}

fn unfit(path: &Path, error: &rcgen::Error) -> Error {
    Error::Invalid(format!("{}: {error}", path.display()))
}

/// Replaces a file that only its owner may read. Readers see the old one or the new one.
fn store(path: &Path, text: &str) -> Result<()> {
    replace_file(path, text.as_bytes(), false).map_err(Error::file(path))
}

/// Where the files of a cluster on one machine are.
pub struct Certificates {
    /// The authority's certificate: what clients need.
    pub ca: PathBuf,
    /// The nodes' certificate.
    pub cert: PathBuf,
    /// Its key; only its owner may read it.
    pub key: PathBuf,
}

impl Certificates {
    /// Those of the cluster in a folder, if it uses TLS.
    #[must_use]
    pub fn of(dir: &Path) -> Option<Certificates> {
        let dir = dir.join("tls");
        let found = dir.is_dir();
        found.then(|| Certificates { ca: dir.join(CA), cert: dir.join(CERT), key: dir.join(KEY) })
    }

    /// Makes them, for ever. The authority's key is forgotten: nothing else can be signed with it.
    ///
    /// # Errors
    /// If they cannot be made or stored.
    pub fn make(dir: &Path) -> Result<()> {
        let (authority, _) = Authority::new("Stoa, a cluster on one machine", None)?;
        let key = KeyPair::generate().map_err(|e| failed(&e))?;
        let cert = authority.sign(&["localhost", "127.0.0.1", "::1"].map(str::to_owned), &key, None)?;
        let folder = dir.join("tls");
        fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
        store(&folder.join(CA), &authority.certificate)?;
        store(&folder.join(CERT), &cert)?;
        store(&folder.join(KEY), &key.serialize_pem())
    }
}
