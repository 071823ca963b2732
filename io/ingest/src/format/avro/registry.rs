//! A client of the Confluent Schema Registry, with a cache for the process.
//!
//! Only the registry's own answer can make a record bad. Every other failure fails the batch, so that an outage skips nothing.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::Value;
use stoa_files::Cancel;
use url::Url;

use super::schema::Type;
use crate::source::SourceAccess;
use crate::{Error, Result, SourceSpec};

const PREFIX: &str = "schema.registry.";
/// The registry's error code for an unknown id.
const SCHEMA_NOT_FOUND: u64 = 40403;
const MAX_REFERENCES: usize = 100;
const CACHE_ENTRIES: usize = 1024;
/// An id changes its meaning only if the registry is rebuilt.
const CACHE_LIFETIME: Duration = Duration::from_secs(300);

type Cache = HashMap<(Endpoint, SchemaId), (Instant, Arc<Type>)>;
static CACHE: LazyLock<Mutex<Cache>> = LazyLock::new(Mutex::default);

/// A schema, or the reason to reject the records that have its id.
pub(super) type Lookup = std::result::Result<Arc<Type>, String>;

/// The framing of a value has a zero byte and a number, or the byte 1 and a GUID.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum SchemaId {
    Number(u32),
    Guid(String),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => number.fmt(f),
            SchemaId::Guid(guid) => guid.fmt(f),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Endpoint {
    url: Url,
    login: Option<(String, String)>,
}

pub(super) struct Registry {
    endpoint: Endpoint,
    cancel: Cancel,
}

/// Refuses the `schema.registry.*` properties of a pipeline that has no registry.
pub(crate) fn refuse_registry_properties(source: &SourceSpec) -> Result<()> {
    match source.config.0.keys().chain(source.credentials.0.keys()).find(|key| key.starts_with(PREFIX)) {
        Some(key) => Err(Error::Invalid(format!("property '{key}' requires FORMAT AVRO SCHEMA REGISTRY"))),
        None => Ok(()),
    }
}

/// The user and the password among the `schema.registry.*` properties.
fn login(source: &SourceSpec) -> Result<Option<(String, String)>> {
    let (mut user, mut password) = (None, None);
    for (key, value) in source.config.0.iter().chain(&source.credentials.0) {
        match key.strip_prefix(PREFIX) {
            None => {}
            Some("username") => user = Some(value.clone()),
            Some("password") => password = Some(value.clone()),
            Some(_) => return Err(Error::Invalid(format!("property '{key}' is not supported"))),
        }
    }
    if user.is_some() != password.is_some() {
        return Err(Error::Invalid(format!("'{PREFIX}username' and '{PREFIX}password' must be given together")));
    }
    Ok(user.zip(password))
}

impl Registry {
    pub fn new(address: &str, source: &SourceSpec, access: &SourceAccess, cancel: &Cancel) -> Result<Registry> {
        if !cfg!(feature = "remote") {
            return Err(Error::Invalid("this build of Stoa does not support SCHEMA REGISTRY".to_owned()));
        }
        let address = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
        access.check_url(&address)?;
        let url = Url::parse(&address).map_err(|error| Error::Invalid(format!("invalid schema registry URL: {error}")))?;
        Ok(Registry { endpoint: Endpoint { url, login: login(source)? }, cancel: cancel.clone() })
    }

    pub fn schema(&self, id: &SchemaId) -> Result<Lookup> {
        let key = (self.endpoint.clone(), id.clone());
        if let Some((_, schema)) = CACHE.lock().get(&key).filter(|(fetched, _)| fetched.elapsed() < CACHE_LIFETIME) {
            return Ok(Ok(Arc::clone(schema)));
        }
        let lookup = self.fetch(id)?;
        if let Ok(schema) = &lookup {
            let mut cache = CACHE.lock();
            if cache.len() >= CACHE_ENTRIES {
                cache.clear();
            }
            cache.insert(key, (Instant::now(), Arc::clone(schema)));
        }
        Ok(lookup)
    }

    fn fetch(&self, id: &SchemaId) -> Result<Lookup> {
        let unknown = || Err(format!("schema id {id} does not exist in the schema registry"));
        if matches!(id, SchemaId::Number(number) if i32::try_from(*number).is_err()) {
            return Ok(unknown());
        }
        let (status, document) = self.get_schema(id)?;
        if status == 404 && (document["error_code"] == SCHEMA_NOT_FOUND || self.serves_other_schema(id)?) {
            return Ok(unknown());
        }
        let text = self.schema_text(status, &document)?;
        if let Some(kind) = document["schemaType"].as_str().filter(|&kind| kind != "AVRO") {
            return Ok(Err(format!("schema id {id} has type {kind:.20}, not AVRO")));
        }
        let mut references = Vec::new();
        self.references(&document, &mut Vec::new(), &mut references)?;
        Ok(Type::parse(&text, &references).map_err(|reason| format!("schema id {id}: {reason}")))
    }

    /// Distinguishes an unknown id from a wrong URL or a failing proxy when a 404 has no error code.
    fn serves_other_schema(&self, id: &SchemaId) -> Result<bool> {
        let known = CACHE.lock().keys().find(|key| key.0 == self.endpoint && key.1 != *id).map(|key| key.1.clone());
        let Some(known) = known else { return Ok(false) };
        let status = |id: &SchemaId| self.get_schema(id).map(|(status, _)| status);
        // The second request rules out an outage that has just ended.
        Ok(status(&known)? == 200 && status(id)? == 404)
    }

    /// Appends the schemas that a document refers to, each after its own references.
    fn references(&self, document: &Value, seen: &mut Vec<(String, String)>, texts: &mut Vec<String>) -> Result<()> {
        for reference in document["references"].as_array().into_iter().flatten() {
            let name = (reference["subject"].as_str().unwrap_or_default().to_owned(), reference["version"].to_string());
            if seen.contains(&name) {
                continue;
            }
            if seen.len() == MAX_REFERENCES {
                return Err(Error::Invalid(self.message(&format!("a schema has more than {MAX_REFERENCES} references"))));
            }
            // A soft-deleted version still describes the records that were written with it.
            let (status, referenced) = self.get(&["subjects", &name.0, "versions", &name.1], Some("deleted=true"))?;
            let text = self.schema_text(status, &referenced)?;
            seen.push(name);
            self.references(&referenced, seen, texts)?;
            texts.push(text);
        }
        Ok(())
    }

    fn schema_text(&self, status: u16, document: &Value) -> Result<String> {
        let message = |reason: &str| self.message(&format!("{reason} (HTTP status {status})"));
        match (status, document["schema"].as_str()) {
            (200, Some(text)) => Ok(text.to_owned()),
            (401, _) => Err(Error::Denied(message("authentication failed"))),
            (403, _) => Err(Error::Denied(message("access denied"))),
            (300..=399, _) => Err(Error::Invalid(message("redirects are not followed"))),
            _ => Err(Error::Unavailable(message("the response contains no schema"))),
        }
    }

    fn get_schema(&self, id: &SchemaId) -> Result<(u16, Value)> {
        self.get(&["schemas", if matches!(id, SchemaId::Guid(_)) { "guids" } else { "ids" }, &id.to_string()], None)
    }

    /// The status and the body, which is null unless it is JSON.
    fn get(&self, path: &[&str], query: Option<&str>) -> Result<(u16, Value)> {
        let mut url = self.endpoint.url.clone();
        url.set_query(query.or(self.endpoint.url.query()));
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        #[cfg(feature = "remote")]
        let response = stoa_backup::get_document(url.as_str(), self.endpoint.login.as_ref(), &self.cancel.0);
        #[cfg(not(feature = "remote"))]
        let response: std::io::Result<(u16, Vec<u8>)> = Err(std::io::ErrorKind::Unsupported.into());
        match response {
            Ok((status, body)) => Ok((status, serde_json::from_slice(&body).unwrap_or_default())),
            Err(_) if self.cancel.0.load(Ordering::Relaxed) => Err(Error::Cancelled),
            Err(error) => Err(Error::Unavailable(self.message(&error.to_string()))),
        }
    }

    fn message(&self, reason: &str) -> String {
        format!("schema registry {}: {reason}", self.endpoint.url)
    }
}
