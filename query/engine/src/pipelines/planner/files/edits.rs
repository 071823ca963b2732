//! The changes that statements make to the known files. Each first follows the renames since the last batch.

use stoa_ingest::internal::{FilePosition, Found, Resume};
use stoa_ingest::{Error, Result};

use super::Context;
use super::identity::{Survey, Unread, Verdicts, fingerprint, survey};
use crate::pipelines::state::{Change, FileState, KnownFile};

/// Lists all files. The listing follows the snapshot, so it cannot lack a file that has just been loaded.
fn follow(cx: &Context<'_>, change: &mut Change) -> Result<Survey> {
    let survey = survey(cx, &mut Verdicts::new())?;
    if let Some(unlisted) = survey.unlisted.first() {
        return Err(unlisted.error.clone());
    }
    survey.updates.add_to(change);
    Ok(survey)
}

/// Skips the unread bytes of the files whose names pass a test. Returns whether such a file is listed or known.
pub(crate) fn skip(cx: &Context<'_>, is_named: &dyn Fn(&String) -> bool, change: &mut Change) -> Result<bool> {
    let Survey { listing, unread, .. } = follow(cx, change)?;
    for Unread { found, known, .. } in unread.into_iter().filter(|unread| is_named(&unread.found.file.name)) {
        let position = FilePosition { prefix: fingerprint(cx, &found)?, resume: Resume::AfterSkipped };
        let batch = if known.rows == 0 { 0 } else { known.batch };
        let mut known = KnownFile { file: found.file, state: FileState::Skipped, batch, ..known };
        known.track_mut().position = position;
        change.put_file(known);
    }
    Ok(listing.iter().map(|found| &found.file.name).chain(cx.state.files.keys()).any(is_named))
}

/// Forgets the file with one of these names. Returns whether there is one.
pub(crate) fn forget_named(cx: &Context<'_>, names: &[String], change: &mut Change) -> Result<bool> {
    let stored = names.iter().find_map(|name| cx.state.files.get(name));
    match (forget(cx, &|known| names.contains(&known.file.name), change), stored) {
        // Forgetting a file must also work while its source is unreachable.
        (Err(Error::Unavailable(_) | Error::Denied(_)), Some(known)) => {
            change.removed_files.push(known.clone());
            Ok(true)
        }
        (listing, _) => Ok(listing?.iter().any(|found| names.contains(&found.file.name)) || stored.is_some()),
    }
}

pub(crate) fn forget_orphans(cx: &Context<'_>, change: &mut Change) -> Result<()> {
    forget(cx, &KnownFile::is_gone, change).map(drop)
}

/// Forgets the files that pass a test, and returns the listing.
fn forget(cx: &Context<'_>, test: &dyn Fn(&KnownFile) -> bool, change: &mut Change) -> Result<Vec<Found>> {
    let Survey { listing, unread, updates, .. } = follow(cx, change)?;
    // The row of a replaced file is what keeps its replacement from being loaded.
    let replaced = unread.into_iter().filter(|unread| unread.is_new && unread.known.state == FileState::Changed);
    let mut rows = cx.state.files.clone();
    updates.removed.iter().for_each(|known| drop(rows.remove(&known.file.name)));
    rows.extend(updates.put.into_iter().chain(replaced.map(|unread| (unread.found.file.name, unread.known))));
    for known in rows.into_values().filter(test) {
        change.files.remove(&known.file.name);
        change.removed_files.push(known);
    }
    change.removed_files.sort_by(|a, b| a.file.name.cmp(&b.file.name));
    change.removed_files.dedup_by(|a, b| a.file.name == b.file.name);
    Ok(listing)
}
