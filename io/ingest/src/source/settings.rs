//! The CONFIG and CREDENTIALS of file sources. Errors name keys, never values.

use crate::{Error, Properties, Result, SourceSpec};

/// Keys that belong to the Avro reader.
const REGISTRY_PREFIX: &str = "schema.registry.";
/// SingleStore's samples spell out its default, false.
const DISABLE_GUNZIP: &str = "disable_gunzip";

/// Refuses all keys but these and those of every file source.
pub(super) fn check_keys(spec: &SourceSpec, config: &[&str], credentials: &[&str]) -> Result<()> {
    if flag(&spec.config, DISABLE_GUNZIP)? {
        return Err(Error::Invalid(format!("CONFIG key '{DISABLE_GUNZIP}' must be false: gzip files are always decompressed")));
    }
    let config = [config, &[DISABLE_GUNZIP]].concat();
    for (clause, given, known) in [("CONFIG", &spec.config, config.as_slice()), ("CREDENTIALS", &spec.credentials, credentials)] {
        if let Some(key) = given.0.keys().find(|key| !known.contains(&key.as_str()) && !key.starts_with(REGISTRY_PREFIX)) {
            let valid = if known.is_empty() { String::new() } else { format!(": valid keys are {}", known.join(", ")) };
            return Err(Error::Invalid(format!(
                "{clause} key '{key}' is not supported for {} pipelines{valid}",
                spec.kind.name()
            )));
        }
    }
    Ok(())
}

/// A value. An empty one counts as absent, as in the credentials of public buckets.
pub(super) fn text<'a>(properties: &'a Properties, key: &str) -> Option<&'a str> {
    properties.0.get(key).map(String::as_str).filter(|value| !value.is_empty())
}

/// A boolean that defaults to false.
pub(super) fn flag(config: &Properties, key: &str) -> Result<bool> {
    text(config, key)
        .map_or(Ok(false), str::parse)
        .map_err(|_| Error::Invalid(format!("CONFIG key '{key}' must be true or false")))
}

/// The file name extensions of `suffixes`, each with its dot.
pub(super) fn suffixes(config: &Properties) -> Result<Vec<String>> {
    let suffixes: Vec<String> = serde_json::from_str(text(config, "suffixes").unwrap_or("[]"))
        .map_err(|_| Error::Invalid("CONFIG key 'suffixes' must be an array of strings, such as [\"csv\"]".into()))?;
    Ok(suffixes.iter().map(|suffix| format!(".{}", suffix.trim_start_matches('.'))).collect())
}
