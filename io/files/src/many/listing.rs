//! Expands folders and glob patterns to files. Local and remote listings skip the same hidden files.

use std::io;
use std::path::{Path, PathBuf};

use glob::{MatchOptions, Pattern};

use super::lake;
use super::paths::decoded;
use crate::remote::{is_address, is_web, store, without_query};
use crate::{Cancel, Error, Result};

const NO_MATCH: &str = "no files match the pattern";

/// The files that a name stands for, in the order of their names: itself, those that are like it, or those in the folder.
///
/// # Errors
/// If there is none, or they belong to a Delta Lake, Iceberg or Hudi table.
pub fn expand(name: &str) -> Result<Vec<PathBuf>> {
    expand_cancellable(name, &Cancel::default())
}

/// As [`expand`], until it is cancelled.
///
/// # Errors
/// As [`expand`].
pub fn expand_cancellable(name: &str, cancel: &Cancel) -> Result<Vec<PathBuf>> {
    let path = Path::new(if name == "/dev/stdin" { "-" } else { name });
    if is_address(path) {
        return remote(name, cancel).map_err(Error::file(path));
    }
    let mut files = vec![];
    if path.is_dir() {
        lake::check_folder(path, true).and_then(|()| walk(path, &mut files, cancel)).map_err(Error::file(path))?;
    } else if !name.contains(['*', '?', '[']) || path.exists() {
        return Ok(vec![path.to_owned()]);
    } else {
        let found = glob::glob(name).map_err(|error| Error::content(path, format!("invalid glob pattern: {error}")))?;
        let is_visible = visibility(name);
        files.extend(found.flatten().filter(|file| is_visible(&file.to_string_lossy()) && file.is_file()));
    }
    if files.is_empty() {
        return Err(Error::content(path, if path.is_dir() { "the directory contains no files" } else { NO_MATCH }));
    }
    lake::check_local(&files).map_err(Error::file(path))?;
    Ok(files)
}

/// Whether a name is that of metadata or unfinished output, such as `_temporary` or `.a.crc`. `_key=1` is a partition.
fn is_hidden(name: &str) -> bool {
    name.starts_with('.') || (name.starts_with('_') && !name.contains('='))
}

/// A test for the matches of a pattern: a hidden name counts only if the pattern spells out its leading `.` or `_`.
fn visibility(pattern: &str) -> impl Fn(&str) -> bool + use<> {
    let explicit: Vec<Pattern> =
        pattern.split('/').filter(|part| part.starts_with(['.', '_'])).filter_map(|part| Pattern::new(part).ok()).collect();
    move |path| {
        // `.*` must not climb out of a folder.
        let matches = |part: &Pattern, name: &str| part.as_str() == name || (name != ".." && part.matches(name));
        path.split('/').all(|name| name == "." || !is_hidden(name) || explicit.iter().any(|part| matches(part, name)))
    }
}

/// Adds the files of a folder and those below it.
fn walk(folder: &Path, files: &mut Vec<PathBuf>, cancel: &Cancel) -> io::Result<()> {
    cancel.check()?;
    let mut names: Vec<_> = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<_>>()?;
    names.sort_unstable();
    for entry in names.iter().filter(|name| !is_hidden(&name.to_string_lossy())).map(|name| folder.join(name)) {
        if entry.is_dir() {
            walk(&entry, files, cancel)?;
        } else {
            files.push(entry);
        }
    }
    Ok(())
}

/// The files that an address stands for.
fn remote(name: &str, cancel: &Cancel) -> io::Result<Vec<PathBuf>> {
    let path = without_query(Path::new(name));
    let Some(star) = path.to_string_lossy().find('*') else {
        if !is_web(name) && (path.extension().is_none() || name.ends_with('/')) {
            lake::check_prefixes(&[name.trim_end_matches('/')], true, cancel)?;
        }
        return Ok(vec![name.into()]);
    };
    // A pattern can spell keys literally or percent-encoded. An encoded wildcard matches only itself.
    let literal = Pattern::new(name).map_err(io::Error::other)?;
    let wildcards = ["%2A", "%2a", "%3F", "%3f", "%5B", "%5b"];
    let escaped = wildcards.iter().fold(name.to_owned(), |name, code| name.replace(code, &format!("[{code}]")));
    let patterns = [literal, Pattern::new(&decoded(&escaped)).map_err(io::Error::other)?];
    let (options, is_visible) = (MatchOptions { require_literal_separator: true, ..MatchOptions::new() }, visibility(name));
    let matches = |key: &str| is_visible(key) && patterns.iter().any(|pattern| pattern.matches_with(key, options));
    let prefix = &name[..name[..star].rfind('/').map_or(star, |slash| slash + 1)];
    let mut listed = store()?.list(prefix, usize::MAX, cancel)?;
    listed.sort_unstable();
    let files: Vec<&str> = listed.iter().map(String::as_str).filter(|address| matches(&decoded(address))).collect();
    if files.is_empty() {
        return Err(io::Error::other(NO_MATCH));
    }
    lake::check_remote(&files, prefix, &listed, cancel)?;
    Ok(files.into_iter().map(PathBuf::from).collect())
}
