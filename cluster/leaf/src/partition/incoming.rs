//! The files that a copy receives: staged segments, those of records that it has missed, and full copies.
//!
//! They are written and synced outside the lock of the partition, so its records and reports do not wait for them. Files that no record has
//! claimed are deleted when a master connects or the term ends, and by recovery.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use stoa_columnstore::internal::{discard_received, uses_file};
use stoa_columnstore::{CopyReceiver, Database, FileReceiver};
use stoa_rpc::internal::{FilePiece, FileRequest};
use stoa_rpc::replication::MANIFEST;
use stoa_rpc::{Failure, FailureKind, Result};

use super::Partition;

/// Locked after the state of the partition. Transfers share the lock while they change files, so no change follows a reset.
#[derive(Default)]
pub(super) struct Incoming(RwLock<Option<Inbox>>);

/// The files of one master.
struct Inbox {
    term: u64,
    /// Distinguishes the inboxes of one term.
    identity: Arc<()>,
    database: Arc<Database>,
    full_copy: Option<CopyReceiver>,
    manifest: Mutex<Vec<u8>>,
    /// Incomplete files and their lengths, by name. `None` while a call writes to it.
    open: Mutex<HashMap<String, Option<(u64, FileReceiver)>>>,
}

fn out_of_order(name: &str) -> Failure {
    Failure::new(FailureKind::Retryable, format!("a piece of file '{name}' arrived out of order"))
}

impl Incoming {
    /// Deletes the unclaimed files, and refuses further ones.
    pub fn close(&self) {
        if let Some(inbox) = self.0.write().take() {
            discard_received(&inbox.database, None);
        }
    }

    /// Starts over, with the files of the master of a term.
    pub fn reset(&self, term: u64, database: Arc<Database>, full_copy: Option<CopyReceiver>) {
        self.close();
        *self.0.write() = Some(Inbox {
            term,
            identity: Arc::default(),
            database,
            full_copy,
            manifest: Mutex::default(),
            open: Mutex::default(),
        });
    }

    /// Takes the full copy that is in progress, and its manifest.
    pub fn take_full_copy(&self) -> Result<(CopyReceiver, Vec<u8>)> {
        let take = |inbox: &mut Inbox| Some((inbox.full_copy.take()?, std::mem::take(inbox.manifest.get_mut())));
        let missing = || Failure::new(FailureKind::Retryable, "no full copy is in progress");
        self.0.write().as_mut().and_then(take).ok_or_else(missing)
    }
}

impl Inbox {
    /// Returns the file after its last piece. Its name stays busy until it is installed.
    fn receive(&self, name: &str, piece: Option<FilePiece<'_>>) -> Result<Option<FileReceiver>> {
        if piece.is_some_and(|piece| piece.is_full_copy) != self.full_copy.is_some() {
            return Err(out_of_order(name));
        }
        if let Some(piece) = piece.filter(|piece| piece.is_full_copy && name == MANIFEST) {
            let mut manifest = self.manifest.lock();
            let follows = piece.offset == manifest.len() as u64;
            return follows.then(|| manifest.extend_from_slice(piece.data)).map(|()| None).ok_or_else(|| out_of_order(name));
        }
        // A call that its sender has given up may still be running.
        let begun =
            self.open.lock().insert(name.to_owned(), None).map(|idle| idle.ok_or_else(|| out_of_order(name))).transpose()?;
        let mut written = piece.map_or(Ok(None), |piece| self.write(name, begun, piece));
        if piece.is_none() || written.is_err() {
            discard_received(&self.database, Some(name));
        }
        match written.as_mut().ok().and_then(Option::take) {
            None => self.open.lock().remove(name),
            Some((_, file)) if piece.is_some_and(|piece| piece.is_last) => return Ok(Some(file)),
            incomplete => self.open.lock().insert(name.to_owned(), incomplete),
        };
        written.map(|_| None)
    }

    /// Returns the file and its length, unless it is already committed.
    fn write(&self, name: &str, begun: Option<(u64, FileReceiver)>, piece: FilePiece<'_>) -> Result<Option<(u64, FileReceiver)>> {
        let mut file = match (begun, &self.full_copy) {
            (Some((length, file)), _) if length == piece.offset => file,
            // A late call must not replace a committed file.
            (_, None) if uses_file(&self.database, name) => return Ok(None),
            _ if piece.offset > 0 => return Err(out_of_order(name)),
            (_, Some(copy)) => copy.file(name)?,
            (_, None) => self.database.receive_file(name)?,
        };
        file.write(piece.data)?;
        Ok(Some((piece.offset + piece.data.len() as u64, file)))
    }
}

impl Partition {
    /// Serves a request of the master.
    pub fn receive_file(&self, request: FileRequest<'_>) -> Result<()> {
        let received = self.receive_piece(Some(request.term), request.name, request.piece);
        match &received {
            Err(failure) if failure.kind != FailureKind::Retryable => self.state.lock().not_taken = failure.to_string(),
            Ok(()) if request.piece.is_some_and(|piece| piece.is_full_copy) => self.state.lock().not_taken.clear(),
            _ => {}
        }
        received
    }

    /// Takes a piece that arrives in order with the records: from a master below feature level 2, or during a promotion.
    pub fn receive_fed_file(&self, feeder: u64, name: &str, piece: FilePiece<'_>) -> Result<()> {
        self.fed(feeder, |_| self.receive_piece(None, name, Some(piece)))
    }

    fn receive_piece(&self, term: Option<u64>, name: &str, piece: Option<FilePiece<'_>>) -> Result<()> {
        let (complete, identity) = self.with_inbox(|inbox| {
            let is_current = term.is_none_or(|term| term == inbox.term);
            is_current.then(|| inbox.receive(name, piece).map(|file| (file, Arc::clone(&inbox.identity))))
        })?;
        let Some(file) = complete else { return Ok(()) };
        // Outside the lock, for which a heartbeat that ends the term waits.
        let verified = file.verify();
        self.with_inbox(|inbox| {
            Arc::ptr_eq(&identity, &inbox.identity).then(|| {
                let installed = file.install(verified).inspect_err(|_| discard_received(&inbox.database, Some(name)));
                inbox.open.lock().remove(name);
                installed.map_err(Failure::from)
            })
        })
    }

    fn with_inbox<T>(&self, task: impl FnOnce(&Inbox) -> Option<Result<T>>) -> Result<T> {
        let refused = || Err(Failure::new(FailureKind::Retryable, format!("{} has another master", self.name())));
        self.incoming.0.read().as_ref().and_then(task).unwrap_or_else(refused)
    }
}
