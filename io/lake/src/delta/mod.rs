//! Delta Lake, reader versions 1 to 3. Replay goes from the newest commit to the checkpoint, and the first action on a file decides.

mod actions;
mod data_file;
mod log;
mod schema;
mod statistics;

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stoa_files::Filters;
use stoa_files::internal::{Bounds, DataFile, Manifest, Snapshot, TableSchema};

use self::actions::Actions;
use self::data_file::DeltaFile;
use self::log::{Listing, Segment};
use self::schema::{Schema, check_protocol};
use self::statistics::{Side, widened};
use crate::open::Identity;
use crate::storage::{Decoded, REQUESTS, Storage, check_size, load_all};
use crate::values::{bounds, parsed, value_type};
use crate::{Result, invalid};

/// The log files of a version.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Pinned {
    root: String,
    segment: Segment,
    /// The ID of the table and a checksum of its file names, once the log was read. They show a table that was created again.
    content: Option<(Option<String>, u32)>,
}

pub(crate) fn pin(storage: &Storage, root: &str, version: Option<u64>) -> Result<Pinned> {
    let names = storage.list(&format!("{root}/_delta_log"))?;
    let segment = Listing::new(&names).segment(version).map_err(|what| invalid(root, what))?;
    Ok(Pinned { root: root.to_owned(), segment, content: None })
}

pub(crate) fn open(storage: &Storage, pinned: Pinned) -> Result<Arc<dyn Snapshot>> {
    let (log, mut bytes) = (format!("{}/_delta_log", pinned.root), 0);
    let commits = load(storage, &log, &mut pinned.segment.commits(), &mut bytes)?;
    let mut checkpoint = load(storage, &log, &mut pinned.segment.checkpoint.iter().cloned(), &mut bytes)?;
    let newest = || commits.iter().chain(&checkpoint);
    let wrong = |what: String| invalid(&pinned.root, what);
    let missing = |action: &str| wrong(format!("the log has no {action} action"));
    check_protocol(newest().find_map(|file| file.protocol.as_ref()).ok_or_else(|| missing("protocol"))?).map_err(wrong)?;
    let metadata = newest().find_map(|file| file.metadata.as_ref()).ok_or_else(|| missing("metaData"))?;
    let (schema, id) = (Schema::new(metadata).map_err(wrong)?, metadata.id.clone());
    let sidecars: Vec<String> = checkpoint.iter().flat_map(|file| file.sidecars.clone()).collect();
    checkpoint.extend(load(storage, &format!("{log}/_sidecars"), &mut sidecars.into_iter(), &mut bytes)?);
    let context = Arc::new(Context { storage: storage.clone(), root: pinned.root.clone(), schema });
    let parts = replay(&context, &commits, &checkpoint);
    let mut names = crc32fast::Hasher::new();
    parts.iter().flat_map(|part| &part.actions.added).for_each(|file| names.update(file.path.as_bytes()));
    let content = Some((id, names.finalize()));
    if pinned.content.is_some() && pinned.content != content {
        return Err(wrong("the table was replaced after the query started".to_owned()));
    }
    let live_rows = parts.iter().flat_map(|part| part.actions.rows.iter().zip(&part.live).filter(|(_, is_live)| **is_live));
    let rows = live_rows.fold(0, |sum: u64, (rows, _)| sum.saturating_add(*rows));
    Ok(Arc::new(Table { pinned: Pinned { content, ..pinned }, context, parts, rows }))
}

/// Loads some files of a folder, and adds their size to `bytes`.
fn load(
    storage: &Storage,
    folder: &str,
    names: &mut dyn Iterator<Item = String>,
    bytes: &mut usize,
) -> Result<Vec<Arc<Actions>>> {
    let mut all = vec![];
    loop {
        let locations: Vec<String> = names.take(REQUESTS).map(|name| resolve(folder, &name)).collect();
        if locations.is_empty() {
            return Ok(all);
        }
        let read = |location: &str| storage.cached(location, |file| Actions::read(file, &storage.cancel));
        let files = load_all(&locations.iter().map(String::as_str).collect::<Vec<_>>(), &read)?;
        *bytes += files.iter().map(|file| file.bytes()).sum::<usize>();
        check_size("the decoded log", *bytes).map_err(|what| invalid(folder, what))?;
        all.extend(files);
    }
}

/// The location of a path that is absolute, or relative to a folder.
fn resolve(folder: &str, path: &str) -> String {
    let has_scheme = path.split_once(":/").is_some_and(|(scheme, _)| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    if has_scheme || path.starts_with('/') { path.to_owned() } else { format!("{folder}/{path}") }
}

/// The log files that have live files, from the oldest one. `commits` start with the newest.
fn replay(context: &Arc<Context>, commits: &[Arc<Actions>], checkpoint: &[Arc<Actions>]) -> Vec<Part> {
    let (mut seen, mut parts) = (HashSet::new(), vec![]);
    for actions in commits {
        let mut live: Vec<bool> = actions.added.iter().rev().map(|file| seen.insert(file.key())).collect();
        live.reverse();
        seen.extend(actions.removed.iter().map(actions::LogicalFile::key));
        parts.push((actions, live));
    }
    for actions in checkpoint.iter().rev() {
        parts.push((actions, actions.added.iter().map(|file| !seen.contains(&file.key())).collect()));
    }
    let mut next = 0;
    let part = |(actions, live): (&Arc<Actions>, Vec<bool>)| {
        next += live.len();
        Part { context: context.clone(), actions: actions.clone(), first_number: next - live.len(), live }
    };
    parts.into_iter().rev().filter(|(_, live)| live.contains(&true)).map(part).collect()
}

/// What the files of a snapshot share.
struct Context {
    storage: Storage,
    root: String,
    schema: Schema,
}

impl Context {
    fn location(&self, path: &str) -> String {
        resolve(&self.root, path)
    }
}

struct Table {
    pinned: Pinned,
    context: Arc<Context>,
    parts: Vec<Part>,
    rows: u64,
}

impl Snapshot for Table {
    fn schema(&self) -> &Arc<TableSchema> {
        &self.context.schema.table
    }

    fn rows(&self) -> u64 {
        self.rows
    }

    fn file_bytes(&self) -> Option<u64> {
        let files = self.parts.iter().flat_map(|part| part.actions.added.iter().zip(&part.live));
        Some(files.filter(|(_, is_live)| **is_live).fold(0, |sum: u64, (file, _)| sum.saturating_add(file.size)))
    }

    fn encode(&self) -> Vec<u8> {
        Identity::Delta(self.pinned.clone()).encode()
    }

    fn visit(&self, _: &Filters, visitor: &mut dyn FnMut(&dyn Manifest) -> Result<()>) -> Result<()> {
        self.parts.iter().try_for_each(|part| visitor(part))
    }
}

/// The files that one log file adds.
struct Part {
    context: Arc<Context>,
    actions: Arc<Actions>,
    live: Vec<bool>,
    first_number: usize,
}

impl Manifest for Part {
    fn rows(&self) -> &[u64] {
        &self.actions.rows
    }

    fn candidates(&self) -> Vec<bool> {
        self.live.clone()
    }

    fn bounds(&self, field: usize) -> Option<Bounds> {
        let (column, ty) = (&self.context.schema.columns[field], value_type(&self.context.schema.table.fields()[field].ty)?);
        let Actions { added, rows, is_counted, metrics, .. } = &*self.actions;
        if column.is_partition {
            let texts: Vec<Option<&str>> = added.iter().map(|file| file.partition_value(&column.physical_name)).collect();
            let nulls = texts.iter().zip(rows).map(|(text, rows)| if text.is_none() { (*rows).max(1) } else { 0 });
            let values = parsed(&ty, texts.iter().copied());
            return bounds(values.clone(), values, nulls.collect::<Vec<_>>().into(), |file| texts[file].is_none());
        }
        let metrics = metrics.get(&column.physical_name)?;
        let (min, max) = (widened(&ty, &metrics.lower, Side::Lower)?, widened(&ty, &metrics.upper, Side::Upper)?);
        bounds(min, max, metrics.nulls.clone(), |file| is_counted[file] && metrics.is_all_null(file, rows[file]))
    }

    fn first_number(&self) -> usize {
        self.first_number
    }

    fn path(&self, file: usize) -> Result<PathBuf> {
        self.context.storage.locate_file(&self.context.location(&self.actions.added[file].path))
    }

    fn data_file(&self, file: usize) -> Result<Arc<dyn DataFile>> {
        Ok(Arc::new(DeltaFile { context: self.context.clone(), file: self.actions.added[file].clone() }))
    }
}
