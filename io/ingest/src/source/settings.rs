//! The CONFIG and CREDENTIALS of file sources and mirrors. Errors name keys, never values.

use stoa_plan::pipeline::SourceKind;

use super::tracking::{FilePolicy, OnReplace};
use crate::{Error, Properties, Result, SourceSpec};

/// Keys that belong to the Avro reader.
const REGISTRY_PREFIX: &str = "schema.registry.";
/// SingleStore's samples spell out its default, false.
const DISABLE_GUNZIP: &str = "disable_gunzip";
const REPLACED_FILES: &str = "replaced_files";
const LISTING: &str = "listing";
pub(super) const EMPTY_FILES: &str = "process_zero_byte_files";

/// Refuses all keys but these and those of every file source.
pub(super) fn check_keys(spec: &SourceSpec, config: &[&str], credentials: &[&str]) -> Result<()> {
    if flag(&spec.config, DISABLE_GUNZIP)? {
        return Err(Error::Invalid(format!("CONFIG key '{DISABLE_GUNZIP}' must be false: gzip files are always decompressed")));
    }
    let config = [config, &[DISABLE_GUNZIP, REPLACED_FILES, LISTING]].concat();
    check_only(spec, spec.kind.name(), &config, credentials, |key| key.starts_with(REGISTRY_PREFIX))
}

/// Refuses all keys but these and those that another reader checks.
pub(super) fn check_only(
    spec: &SourceSpec,
    kind: &str,
    config: &[&str],
    credentials: &[&str],
    is_other: fn(&str) -> bool,
) -> Result<()> {
    for (clause, given, known) in [("CONFIG", &spec.config, config), ("CREDENTIALS", &spec.credentials, credentials)] {
        if let Some(key) = given.0.keys().find(|key| !known.contains(&key.as_str()) && !is_other(key)) {
            let valid = if known.is_empty() { String::new() } else { format!(": valid keys are {}", known.join(", ")) };
            return Err(Error::Invalid(format!("{clause} key '{key}' is not supported for {kind} pipelines{valid}")));
        }
    }
    Ok(())
}

/// A value. An empty one counts as absent, as in the credentials of public buckets.
pub(super) fn text<'a>(properties: &'a Properties, key: &str) -> Option<&'a str> {
    properties.0.get(key).map(String::as_str).filter(|value| !value.is_empty())
}

/// A boolean that defaults to false.
fn flag(config: &Properties, key: &str) -> Result<bool> {
    text(config, key)
        .map_or(Ok(false), str::parse)
        .map_err(|_| Error::Invalid(format!("CONFIG key '{key}' must be true or false")))
}

/// An array of strings.
pub(super) fn list(config: &Properties, key: &str, example: &str) -> Result<Option<Vec<String>>> {
    let invalid = |_| Error::Invalid(format!("CONFIG key '{key}' must be an array of strings, such as [\"{example}\"]"));
    text(config, key).map(serde_json::from_str).transpose().map_err(invalid)
}

/// The file name extensions of `suffixes`, each with its dot.
pub(super) fn suffixes(config: &Properties) -> Result<Vec<String>> {
    let suffixes = list(config, "suffixes", "csv")?.unwrap_or_default();
    Ok(suffixes.iter().map(|suffix| format!(".{}", suffix.trim_start_matches('.'))).collect())
}

/// One of some named values, by default the first.
pub(super) fn choice<T: Copy, const N: usize>(config: &Properties, key: &str, choices: [(&str, T); N]) -> Result<T> {
    let found = choices.iter().find(|(name, _)| text(config, key).is_none_or(|given| given.eq_ignore_ascii_case(name)));
    let invalid = || Error::Invalid(format!("CONFIG key '{key}' must be one of {}", choices.map(|(name, _)| name).join(", ")));
    found.map(|(_, value)| *value).ok_or_else(invalid)
}

pub(super) fn policy(SourceSpec { kind, config, .. }: &SourceSpec) -> Result<FilePolicy> {
    let on_replace = [("ignore", OnReplace::Ignore), ("load", OnReplace::Load), ("stop", OnReplace::Stop)];
    Ok(FilePolicy {
        on_replace: choice(config, REPLACED_FILES, on_replace)?,
        is_ordered: choice(config, LISTING, [("full", false), ("ordered", true)])?,
        takes_empty_files: *kind != SourceKind::Fs || flag(config, EMPTY_FILES)?,
    })
}
