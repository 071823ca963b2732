//! The thread of a copy: it compares logs, makes a full copy if necessary, and sends the records that commits do not.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::Histogram;
use stoa_columnstore::{CopySource, Database, LogRecord, SegmentFile};
use stoa_rpc::internal::{Append, ConcurrentPrepares, ResyncOffer, ResyncReply};
use stoa_rpc::replication::{FedCopy, MANIFEST, Position, Record};
use stoa_rpc::{Failure, FailureKind, MAX_MESSAGE_BYTES, Result};

use super::{IDLE, Shipping, Target, stands};
use crate::replication::files::FileRoute;
use crate::replication::staging::StagedFiles;
use crate::replication::{CHUNK, Divergence, received, sent};

/// Records that are read from the log at once.
const BATCH: usize = 4 << 20;
/// The shortest pause between offers of a resync. A longer one keeps their cost to a tenth of the time.
const OFFER_PAUSE: Duration = Duration::from_millis(500);

/// Treats damaged log records as truncated ones: a full copy is made from memory and segments, and does not need them.
fn unless_damaged<T: Default>(read: stoa_columnstore::Result<T>) -> Result<T> {
    match read {
        Err(error @ stoa_columnstore::Error::Corrupt { .. }) => {
            tracing::warn!(%error, "cannot read the log for a replica: sending a full copy");
            Ok(T::default())
        }
        read => Ok(read?),
    }
}

/// A copy while the connection to it stands.
pub(super) struct Session<'a> {
    pub shipping: &'a Arc<Shipping>,
    log: Arc<Database>,
    pub address: &'a str,
    pub thread: u64,
    /// From sending records to their acknowledgement.
    pub latency: Histogram,
    /// It took something.
    pub fed: bool,
    /// Records up to this one keep to the pace: those that there were when the copy began with nothing. Those that are written meanwhile
    /// do not, or it would never catch up.
    paced: u64,
    /// `None` until the copy follows the log.
    pub staged: Option<StagedFiles>,
}

impl<'s> Session<'s> {
    pub fn new(shipping: &'s Arc<Shipping>, log: Arc<Database>, address: &'s str, thread: u64) -> Session<'s> {
        let latency = metrics::histogram!("stoa_replica_write_seconds", "replica" => address.to_owned());
        Session { shipping, log, address, thread, latency, fed: false, paced: 0, staged: None }
    }

    /// `next_offer` is when to offer a resync. It is set while the copy connects but does not catch up.
    pub fn run(&mut self, next_offer: &mut Option<Instant>) -> Result<()> {
        let Target { database, ordinal, term, sender } = &self.shipping.target;
        let leaf = sender.peers.leaf(self.address)?;
        let (copy, position) = leaf.feed(database, *ordinal, *term)?;
        let copy = &*copy;
        if self.shipping.state.lock().copies.has_lost(self.address, position.lsn) {
            return Err(Failure::new(FailureKind::Fatal, format!("{} has lost its data", self.address)));
        }
        let known = unless_damaged(self.log.has(received(position)))?;
        if !known && position.lsn > 0 {
            match self.shipping.judge(self.address, &leaf.copy_history(database, *ordinal)?) {
                Divergence::Replace => {}
                Divergence::SetAside => copy.set_aside()?,
                Divergence::Yield => return Ok(()),
            }
        }
        sender.keep_lease(self.address, self.shipping)?;
        self.paced = if position.lsn == 0 { self.log.position().lsn } else { 0 };
        let mut at = match self.resync_if_due(copy, position, next_offer)? {
            Some(lsn) => lsn,
            None if known => position.lsn,
            None => self.replace_copy(copy)?,
        };
        let mut probed = None;
        while self.shipping.wants(self.address, self.thread) {
            self.staged.get_or_insert_with(|| self.shipping.staging.open(self.address));
            match unless_damaged(self.log.records_after(at, BATCH))? {
                None => (at, probed) = (self.replace_copy(copy)?, None),
                Some(records) if records.is_empty() => {
                    if let Some(probes) = probed
                        && !self.rest(copy.feeder(), &mut at, probes)?
                    {
                        continue;
                    }
                    let probes = self.shipping.state.lock().probes;
                    let routine = (probed.replace(probes) == Some(probes)).then(|| self.append(copy, &[])).flatten();
                    // An empty write tells the copy that it has caught up, and finds out whether it is still there.
                    at = stands(self.address, routine.unwrap_or_else(|| copy.write(vec![]))?, at)?;
                    self.shipping.update(self.address, self.thread, |copies| copies.acknowledge(self.address, at));
                    (self.fed, *next_offer) = (true, None);
                }
                Some(records) => {
                    at = self.send(copy, &records)?;
                    self.shipping.update(self.address, self.thread, |copies| copies.acknowledge(self.address, at));
                    self.fed = true;
                }
            }
        }
        Ok(())
    }

    /// Sends records and the files that they name.
    fn send(&self, copy: &dyn FedCopy, records: &[LogRecord]) -> Result<u64> {
        let last = records.last().map_or(0, |record| record.lsn);
        // Commits wait for one that counts.
        let paced = last <= self.paced && !self.shipping.counts(self.address);
        let piece = if paced { self.shipping.target.sender.pace.piece() } else { CHUNK };
        let pace = |bytes: u64| if paced { self.pace(bytes) } else { Ok(()) };
        let (mut first, mut bytes) = (0, 0);
        for (index, record) in records.iter().enumerate() {
            for file in record.files() {
                self.send_file(copy, &file, piece, &mut |bytes| pace(bytes))?;
            }
            bytes += record.body.len();
            if bytes >= piece || record.lsn == last {
                let (batch, began) = (&records[first..=index], Instant::now());
                let fits = bytes <= if paced { 2 * piece } else { MAX_MESSAGE_BYTES / 2 };
                let position = match fits.then(|| self.append(copy, batch)).flatten() {
                    Some(position) => position.and_then(|position| pace(bytes as u64).map(|()| position)),
                    None => write_in_pieces(copy, batch, piece, pace),
                };
                stands(self.address, position?, record.lsn)?;
                if !paced {
                    self.latency.record(began.elapsed());
                }
                (first, bytes) = (index + 1, 0);
            }
        }
        Ok(last)
    }

    /// Sends records by a direct call, where they delay no lease. `None` if the copy takes none.
    fn append(&self, copy: &dyn FedCopy, records: &[LogRecord]) -> Option<Result<Position>> {
        let (Target { database, ordinal, sender, .. }, feeder) = (&self.shipping.target, copy.feeder());
        let link = sender.peers.commit_link(self.address).filter(|_| feeder != 0)?;
        let records = records.iter().map(|record| (record.lsn, record.term, record.body.clone())).collect();
        Some(link.append(&[Append { database, ordinal: *ordinal, feeder, records }], ConcurrentPrepares::default()).and_then(
            |mut call| {
                while self.shipping.wants(self.address, self.thread) {
                    if let Some(reply) = call.wait_for(IDLE) {
                        return reply?.pop().unwrap_or_else(|| Ok(Position::default()));
                    }
                }
                Err(Failure::cancelled())
            },
        ))
    }

    /// Waits as the rate limit of full copies demands for these bytes, unless the copy is not wanted any more. The records that a copy
    /// has missed are not limited.
    fn pace(&self, bytes: u64) -> Result<()> {
        self.shipping.target.sender.pace.wait(bytes);
        if self.shipping.wants(self.address, self.thread) { Ok(()) } else { Err(Failure::cancelled()) }
    }

    /// Makes a full copy and returns its LSN. The records that are left then have no rate limit.
    fn replace_copy(&mut self, copy: &dyn FedCopy) -> Result<u64> {
        (self.paced, self.staged) = (0, None);
        copy.begin_copy()?;
        self.send_state(copy, &self.log.copy_source(), &HashSet::new())
    }

    /// Returns the LSN of the copy after a resync. Only a copy that is behind and cannot be promoted gets one.
    fn resync_if_due(&self, copy: &dyn FedCopy, end: Position, next_offer: &mut Option<Instant>) -> Result<Option<u64>> {
        let began = Instant::now();
        let is_due = *next_offer.get_or_insert(began + OFFER_PAUSE) <= began;
        let is_behind = sent(self.log.position()).is_after(end) && !self.shipping.counts(self.address);
        if !(is_due && is_behind && self.shipping.target.has_file_calls()) {
            return Ok(None);
        }
        let source = self.log.copy_source();
        let reply = self.offer(copy, &source);
        *next_offer = Some(Instant::now() + OFFER_PAUSE.max(10 * began.elapsed()));
        let ResyncReply::Begun(shared) = reply? else { return Ok(None) };
        self.send_state(copy, &source, &shared.into_iter().collect()).map(Some)
    }

    fn offer(&self, copy: &dyn FedCopy, source: &CopySource) -> Result<ResyncReply> {
        let Target { database, ordinal, sender, .. } = &self.shipping.target;
        let (leaf, files) = (sender.peers.leaf(self.address)?, source.files());
        let offer = ResyncOffer {
            database: database.clone(),
            ordinal: *ordinal,
            feeder: copy.feeder(),
            files: files.iter().map(|file| (file.name.clone(), file.length, file.fingerprint().footer_checksum)).collect(),
            manifest_bytes: source.manifest()?.len() as u64,
            is_verified: false,
        };
        match leaf.resync(&offer)? {
            ResyncReply::Verify => {
                files.iter().try_for_each(|file| file.open().map(drop))?;
                leaf.resync(&ResyncOffer { is_verified: true, ..offer })
            }
            reply => Ok(reply),
        }
    }

    /// Completes a full copy that has the `shared` files already, and returns its LSN.
    fn send_state(&self, copy: &dyn FedCopy, source: &CopySource, shared: &HashSet<String>) -> Result<u64> {
        let mut files = source.files();
        files.retain(|file| !shared.contains(&file.name));
        let total: u64 = files.iter().map(|file| file.length).sum();
        let progress = |done: u64| {
            self.shipping
                .update(self.address, self.thread, |copies| copies.copy_fully(self.address, source.lsn(), (done, total)));
        };
        progress(0);
        let (began, pace) = (Instant::now(), &self.shipping.target.sender.pace);
        let mut done = 0;
        for file in &files {
            self.send_file(copy, file, pace.piece(), &mut |bytes| {
                done += bytes;
                progress(done);
                self.pace(bytes)
            })?;
        }
        self.route(copy, CHUNK).send(MANIFEST, &source.manifest()?, &mut |_| Ok(()))?;
        // The time of a smaller copy is that of its calls, not of its bytes.
        if total >= CHUNK as u64 {
            pace.done(total, began.elapsed());
        }
        Ok(copy.finish_copy()?.lsn)
    }

    /// Verifies a file and sends it in pieces, unless it is staged. `sent` is called after each, and its error ends the copy.
    fn send_file(
        &self,
        copy: &dyn FedCopy,
        file: &SegmentFile,
        piece: usize,
        sent: &mut dyn FnMut(u64) -> Result<()>,
    ) -> Result<()> {
        if self.staged.as_ref().is_some_and(|staged| staged.claim(&file.name)) {
            return Ok(());
        }
        let verified = file.open().inspect_err(|error| self.shipping.cannot_send(self.address, error))?;
        self.route(copy, piece).send(&file.name, verified.bytes(), sent)
    }

    fn route<'a>(&'a self, copy: &'a dyn FedCopy, piece: usize) -> FileRoute<'a> {
        FileRoute {
            target: &self.shipping.target,
            address: self.address,
            feed: Some(copy),
            is_full_copy: self.staged.is_none(),
            piece,
        }
    }
}

/// Sends records of any size in calls of about `piece` bytes, which every release takes.
fn write_in_pieces(
    copy: &dyn FedCopy,
    records: &[LogRecord],
    piece: usize,
    pace: impl Fn(u64) -> Result<()>,
) -> Result<Position> {
    let (mut message, mut bytes) = (Vec::new(), 0);
    for record in records {
        let parts = record.body.len().div_ceil(piece).max(1);
        for part in 0..parts {
            if bytes >= piece {
                copy.write(std::mem::take(&mut message))?;
                pace(std::mem::take(&mut bytes) as u64)?;
            }
            let body = record.body[part * piece..record.body.len().min((part + 1) * piece)].to_vec();
            bytes += body.len();
            message.push(Record { lsn: record.lsn, term: record.term, body, more: part + 1 < parts });
        }
    }
    let position = copy.write(message)?;
    pace(bytes as u64).map(|()| position)
}
